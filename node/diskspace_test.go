package node

import (
	"fmt"
	"testing"
	"time"
)

// The state has doubled since the last snapshot. The next one fits only if history is deleted.
func TestSnapshot_ReclaimsSpaceForAGrownState(t *testing.T) {
	c := newCluster(t, 1, func(c *Config) {
		c.SegmentBytes = 8 << 10
		c.RetainLog = Retained{For: time.Hour}
	})
	s := c.leader().raised()
	grow := func(prefix string) {
		for i := range 1000 {
			s.apply(putValue(fmt.Sprint(prefix, i), incompressible(i, 90)))
		}
	}
	grow("a")
	s.save()
	snapshotBytes := s.bytesOf("snap-")
	grow("b")
	s.size = s.bytesOf("") + snapshotBytes*7/4

	before := s.member.Status().SnapshotIndex
	s.turn(s.member.storage.RenewSnapshot)
	c.run(time.Minute)
	if status := s.member.Status(); status.SnapshotIndex == before || status.SnapshotsFailed > 0 {
		t.Errorf("the snapshot is at %d after %d failures, and %d bytes are free",
			status.SnapshotIndex, status.SnapshotsFailed, s.room())
	}
}
