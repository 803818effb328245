package apiserver

import (
	"context"
	"time"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/serve"
)

const (
	// usageInterval is the minimum time between refreshes of the size totals.
	usageInterval = time.Second
	// usagePauseFactor is the minimum pause after a refresh, as a multiple of its duration.
	usagePauseFactor = 100
	// usageMaxChanges is the number of changes per interval at which a refresh is skipped.
	usageMaxChanges = 16 << 10
)

// prepareUsage keeps the size totals of the keys current until ctx ends, so that even the first
// Usage call (du) is fast. It uses at most 1 % of a CPU.
func (srv *Server) prepareUsage(ctx context.Context) {
	timer := time.NewTimer(usageInterval)
	defer timer.Stop()
	for events := int64(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		start := time.Now()
		if s := srv.backend.Status(); s.RecentRevision.Revision > 0 { // the member has started
			v := srv.backend.AcquireView()
			if v.EventCount()-events < usageMaxChanges {
				paced := serve.Paced(&srv.host, 0)
				call.PrepareUsage(v, s, func() bool { return paced() && ctx.Err() == nil })
			}
			events = v.EventCount()
			v.Release()
		}
		timer.Reset(max(usageInterval, usagePauseFactor*time.Since(start)))
	}
}
