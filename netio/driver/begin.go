package driver

import (
	"context"

	"github.com/detcd/detcd/internal/interleave/atomic"
	calls "github.com/detcd/detcd/node/api/call"
)

// Turn queues fn to run in the event loop, in call order, and does not wait. It returns false if
// the member has stopped. fn also does not run if the member stops first.
func (d *Driver) Turn(fn func(m calls.Replica)) bool {
	return d.inbox.push(item{kind: itemFunc, fn: func() { fn(d.member) }})
}

// Begin runs a call that may take long, and must release something if its caller leaves, such as a
// position in a queue. begin runs in a turn, and calls done in that turn or a later one. It returns
// a function that cancels the call, or nil.
//
// Begin returns nil once done is called. If ctx is done first, it returns ctx's error at once, and
// cancels the call in a turn; a later done is harmless. If the member stops first, it returns
// ErrStopped.
func (d *Driver) Begin(ctx context.Context, begin func(m calls.Replica, done func()) (cancel func())) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var abandoned atomic.Bool
	// Only the event loop uses completed and cancel.
	var completed bool
	var cancel func()
	done := make(chan struct{})
	queued := d.inbox.push(item{kind: itemFunc, fn: func() {
		if abandoned.Load() {
			completed = true
			return
		}
		cancel = begin(d.member, func() {
			if !completed {
				completed = true
				close(done)
			}
		})
	}})
	if !queued {
		return ErrStopped
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		abandoned.Store(true)
		d.inbox.push(item{kind: itemFunc, fn: func() {
			if !completed && cancel != nil {
				cancel()
			}
		}})
		return ctx.Err()
	case <-d.loopDone:
	}
	select {
	case <-done: // in the last turn
		return nil
	default:
		return ErrStopped
	}
}
