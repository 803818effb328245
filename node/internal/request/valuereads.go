package request

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/internal/window"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// errNotRead fails a value read that has timed out, or whose caller has given up.
var errNotRead = errors.New("node: timed out reading values")

var (
	markColdRead    = mark.New("a write waits for values that are not in memory")
	markColdDamaged = mark.Rare("a write waits for a value that is damaged on this member's disk")
	markAnswerLate  = mark.Staged("the answer of a write takes longer to read than a request may " +
		"wait")
)

// coldReads reads values from value files for this member's own writes. A write may need them for
// its read set before it is proposed, and for its response after it is applied. Only that write
// waits for the disk.
//
// A read proceeds in steps. One step runs at a time, in a lane, and clients are served round-robin.
type coldReads struct {
	env    *core.Env
	window *window.Window[*coldRead, struct{}, struct{}]
	views  *state.Views
	ports  *Ports
	// await is Hooks.AwaitValue.
	await func(*statemachine.ValueError, func())
	// steps counts the steps that the lane has finished.
	steps uint64
}

// coldRead is the read of one read set or one response.
type coldRead struct {
	// step runs in the lane, and may block on the disk. Its error is a *statemachine.ValueError.
	// After an error, the next step starts over.
	step func(*statemachine.View) (more bool, err error)
	// view is pinned until the read ends. A read set takes the newest view whenever it starts over.
	view *statemachine.View
	// findings is set if the read builds a read set.
	findings bool
	rank     core.Rank
	// awaited is the damaged value that was last requested from the other members.
	awaited *statemachine.ValueError
}

type coldFlight = window.Batch[*coldRead, struct{}, struct{}]

func newColdReads(
	c *core.Env, ports *Ports, v *state.Views, await func(*statemachine.ValueError, func()),
) *coldReads {
	r := &coldReads{env: c, ports: ports, views: v, await: await}
	r.window = window.New(window.Options{
		MaxInFlight: 1,
		MaxRequests: c.Config().MaxPendingRequests,
		MaxBytes:    c.Config().MaxPendingBytes,
		Timeout:     c.Config().RequestTimeout,
	}, r, c.Later)
	return r
}

// CanJoin implements window.Sender. Reads are not batched.
func (r *coldReads) CanJoin(*coldFlight, *window.Request[*coldRead, struct{}]) bool {
	return false
}

// Send implements window.Sender. It runs the read's next step in the lane. The step has its own pin
// on the view, because the read may time out before the step ends.
func (r *coldReads) Send(f *coldFlight) bool {
	one := f.Requests()[0].Payload
	if !one.wanted() || r.window.Expired(r.env.Now(), f.Requests()[0]) {
		r.window.Fail(f, errNotRead)
		return false
	}
	markColdRead.Hit()
	if one.view == nil {
		one.view = r.views.AcquireView()
	}
	view := one.view
	view.Acquire() // cannot fail: the view is already pinned
	var more bool
	var err error
	r.ports.ValueLane.Run(func() { more, err = one.step(view) }, func() {
		r.steps++
		view.Release()
		if !f.Done() {
			r.stepped(f, more, err)
		}
	})
	return true
}

// MayBeLost implements window.Sender.
func (r *coldReads) MayBeLost() bool { return false }

// TimeoutError implements window.Sender.
func (r *coldReads) TimeoutError(port.Instant, *coldFlight) error { return errNotRead }

// find builds the read set of a request that has had the given number of conflicts. done gets the
// request to propose, or an error after which the request certainly has no effect.
func (r *coldReads) find(
	rank core.Rank, request *pb.InternalRaftRequest, putOff int,
	done func(*pb.InternalRaftRequest, error),
) {
	size := statemachine.RequestSize(request)
	if !rank.Owed && !r.window.Admits(rank, size) {
		r.env.Later(func() { done(nil, rpctypes.ErrGRPCRequestTooManyRequests) })
		return
	}
	var finder *statemachine.Finder
	var found *pb.InternalRaftRequest
	bytes := r.env.Config().Limits.ColdReadBytes
	step := func(v *statemachine.View) (more bool, err error) {
		if finder == nil {
			finder = v.NewFinder(request, putOff)
		}
		more = finder.Step(bytes)
		if !more {
			found, err = finder.Request()
			finder = nil
		}
		return more, err
	}
	r.add(&coldRead{step: step, findings: true, rank: rank}, size, func(err error) {
		switch err {
		case nil:
			done(found, nil)
		case errNotRead:
			done(nil, core.ErrNotProposed)
		case core.ErrStopped:
			done(nil, core.ErrElsewhere)
		default:
			done(nil, err)
		}
	})
}

// complete reads the values that a response lacks. It must be called before the entry's effect is
// published. It pins the state machine's previous view, which keeps the values through any
// compaction. The view that readers get will not do: in a turn that installs a snapshot, it may
// belong to the replaced state machine.
func (r *coldReads) complete(rank core.Rank, unread *statemachine.Unread, done func(error)) {
	view := r.env.Machine().Published()
	view.Acquire() // cannot fail: the state machine holds a pin
	bytes := r.env.Config().Limits.ColdReadBytes
	step := func(v *statemachine.View) (bool, error) { return unread.Load(v, bytes) }
	// Responses get a queue of their own, so that they do not wait behind the client's read sets.
	rank.Client += " (answers)"
	r.add(&coldRead{step: step, view: view, rank: rank}, 0, func(err error) {
		if err == errNotRead {
			err = rpctypes.ErrGRPCTimeout
		}
		done(err)
	})
}

// add queues a read, and unpins its view when it ends.
func (r *coldReads) add(one *coldRead, bytes int, done func(error)) {
	before := r.steps
	r.env.RequestTurn()
	r.window.Add(r.env.Now(), one.rank, one, bytes, func(_ struct{}, err error) {
		// An applied write gets its response however long that takes, unless the disk hangs.
		progress := r.steps > before
		if err == errNotRead && !one.findings && one.awaited == nil && one.wanted() && progress {
			markAnswerLate.Hit()
			r.add(one, bytes, done)
			return
		}
		one.unpin()
		done(err)
	})
}

// gather starts the next read.
func (r *coldReads) gather() { r.window.Flush(r.env.Now()) }

// stepped handles the result of a step. An unfinished read goes to the back of the queue. A read
// that has met a damaged value is parked until the value is repaired or given up.
func (r *coldReads) stepped(f *coldFlight, more bool, err error) {
	w := f.Requests()[0]
	one := w.Payload
	damaged, _ := err.(*statemachine.ValueError)
	switch {
	case more:
		r.window.Finish(f)
		r.window.Add(w.Start, one.rank, one, w.Bytes, w.Done)
	case damaged == nil || damaged.Repeats(one.awaited):
		r.window.Finish(f)
		r.env.Later(func() { w.Done(struct{}{}, err) })
	default:
		markColdDamaged.Hit()
		one.awaited = damaged
		if one.findings {
			one.unpin()
		}
		r.window.Park(f)
		r.await(damaged, func() {
			if !f.Done() {
				r.window.Resubmit(r.env.Now(), f)
			}
		})
	}
}

func (one *coldRead) unpin() {
	if one.view != nil {
		one.view.Release()
		one.view = nil
	}
}

// wanted reports whether the caller still waits.
func (one *coldRead) wanted() bool {
	return one.rank.Patience == nil || one.rank.Patience.Ended() == nil
}
