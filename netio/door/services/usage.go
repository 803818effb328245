package services

import (
	"context"
	"time"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/serve"
)

const (
	// usageInterval is the least time between two looks at whether the sums of sizes are outdated.
	usageInterval = time.Second
	// usagePauseFactor is the least pause after adding them up, as a multiple of the time that took.
	usagePauseFactor = 100
	// usageMaxChanges is how many changes between two looks make a member too busy for that.
	usageMaxChanges = 16 << 10
)

// prepareUsage keeps the sums of sizes up to date until ctx ends, so that the first du is quick,
// too. It takes a hundredth of one processor at most.
func (srv *Server) prepareUsage(ctx context.Context) {
	next := time.NewTimer(usageInterval)
	defer next.Stop()
	for events := int64(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
		}
		start := time.Now()
		if s := srv.backend.Status(); s.Lately.Revision > 0 { // the member has begun
			v := srv.backend.AcquireView()
			if v.EventCount()-events < usageMaxChanges {
				paced := serve.Paced(&srv.host, 0)
				call.PrepareUsage(v, s, func() bool { return paced() && ctx.Err() == nil })
			}
			events = v.EventCount()
			v.Release()
		}
		next.Reset(max(usageInterval, usagePauseFactor*time.Since(start)))
	}
}
