package services

import (
	"context"
	"runtime"
	"time"

	"google.golang.org/grpc"

	"github.com/detcd/detcd/netio/shares"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/statemachine"
)

const (
	// findFor is for how long one answer searches.
	findFor = 50 * time.Millisecond
	// searchSlice is for how long a search computes until whoever else has something to do goes first.
	searchSlice = 500 * time.Microsecond
)

// searching is a method that looks at all keys of a prefix. Such calls take turns with long reads, and
// let short ones go first. most is for how long one may search; 0: as long as the client waits.
func searching[Req, Resp any, P interface {
	*Req
	GetPrefix() []byte
}](full string, while func(statemachine.GoOn) call.Unary[P, *Resp], most time.Duration) grpc.MethodDesc {
	return handled(full, func(ctx context.Context, srv *Server, r *Req) (any, waitLog, error) {
		v := srv.backend.AcquireView()
		weight := v.SearchWeight(P(r).GetPrefix())
		v.Release()
		who := srv.callerOf(ctx)
		work, err := srv.longWork(who.Client(), weight)
		if err != nil {
			return nil, waitLog{}, err
		}
		defer work.Pause()
		u := while(goOnFor(ctx, work, most))
		resp, way, err := carryTimed(ctx, srv, &u, P(r))
		if err != nil {
			return nil, way, err
		}
		return resp, way, nil
	})
}

const (
	// usageEvery is the least time between two looks at whether the sums of sizes are outdated.
	usageEvery = time.Second
	// usageRest is the least pause after adding them up, as a multiple of the time that took.
	usageRest = 100
	// usageBusy is how many changes between two looks make a member too busy for that.
	usageBusy = 16 << 10
)

// prepareUsage keeps the sums of sizes up to date until ctx ends, so that the first du is quick,
// too. It takes a hundredth of one processor at most.
func (srv *Server) prepareUsage(ctx context.Context) {
	next := time.NewTimer(usageEvery)
	defer next.Stop()
	for events := int64(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
		}
		begun := time.Now()
		if s := srv.backend.Status(); s.Lately.Revision > 0 { // the member has begun
			v := srv.backend.AcquireView()
			if v.EventCount()-events < usageBusy {
				call.PrepareUsage(v, s, goOnFor(ctx, nil, 0))
			}
			events = v.EventCount()
			v.Release()
		}
		next.Reset(max(usageEvery, usageRest*time.Since(begun)))
	}
}

// goOnFor is what a search asks whether it is to go on.
func goOnFor(ctx context.Context, work *shares.Work, most time.Duration) statemachine.GoOn {
	begun := time.Now()
	computes := begun
	return func() bool {
		if time.Since(computes) >= searchSlice {
			runtime.Gosched()
			computes = time.Now()
		}
		return work.Step(ctx.Done()) && ctx.Err() == nil && (most == 0 || time.Since(begun) < most)
	}
}
