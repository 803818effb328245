package capacity

import (
	"math"
	"testing"
)

func TestShareDescriptors_LeavesTheMemberItsOwn(t *testing.T) {
	for _, c := range []struct {
		limit                             uint64
		clients, maxPendingConns, metrics int
	}{
		{151, 1, 1, 32},
		{256, 94, 6, 32},
		{1024, 766, 54, 32},
		{65536, 63117, 128, 1024},
		{math.MaxUint64, unlimitedDescriptors - reservedDescriptors - maxValueFiles - 2*maxPeerHandshakes - (maxMetricsConns - minMetricsConns), 128, 1024},
	} {
		d, err := divideDescriptors(c.limit)
		if err != nil || d.MaxClients != c.clients || d.MaxPendingConns != c.maxPendingConns || d.maxMetrics != c.metrics {
			t.Errorf("of %d: %+v, error %v; want %d for clients, %d for pending handshakes, %d for metrics", c.limit, d, err, c.clients, c.maxPendingConns, c.metrics)
		}
		if own := d.limit - d.ValueFiles - d.MaxClients - 2*d.MaxPendingConns - d.maxMetrics; own < reservedDescriptors-minMetricsConns && c.limit > 152 {
			t.Errorf("of %d, %d are left for the member's own", c.limit, own)
		}
	}
	if d, err := divideDescriptors(reservedDescriptors); err == nil {
		t.Errorf("%d descriptors were shared out as %+v", reservedDescriptors, d)
	}
}
