package request

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/retryqueue"
	"github.com/detcd/detcd/node/state"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// errValueReadTimeout fails a value read that has timed out, or whose caller has given up.
var errValueReadTimeout = errors.New("node: timed out reading values")

var (
	markValueRead    = mark.New("a write waits for values that are not in memory")
	markValueDamaged = mark.Rare(
		"a write waits for a value that is damaged on this member's disk")
	markResponseReadSlow = mark.Staged(
		"reading the values of a write's response outlasts the request timeout")
)

// valueReads reads values from value files for this member's own writes. A write may need them for
// its read set before it is proposed, and for its response after it is applied. Only that write
// waits for the disk.
//
// A read proceeds in steps. One step runs at a time, in a lane, and clients are served round-robin.
type valueReads struct {
	env    *core.Env
	window *retryqueue.Queue[*valueRead, struct{}, struct{}]
	views  *state.Views
	ports  *Ports
	// awaitValue is Hooks.AwaitValue.
	awaitValue func(*store.ValueError, func())
	// steps counts the steps that the lane has finished.
	steps uint64
}

// valueRead is the read of one read set or one response.
type valueRead struct {
	// step runs in the lane, and may block on the disk. After a *store.ValueError, the next
	// step starts over. Any other error is final.
	step func(*statemachine.View) (more bool, err error)
	// view is pinned until the read ends. A read set takes the newest view whenever it starts over.
	view *statemachine.View
	// forReadSet is set if the read builds a read set.
	forReadSet bool
	priority   core.Priority
	// awaited is the damaged value that was last requested from the other members.
	awaited *store.ValueError
}

type valueReadBatch = retryqueue.Batch[*valueRead, struct{}, struct{}]

func newValueReads(
	env *core.Env, ports *Ports, views *state.Views,
	awaitValue func(*store.ValueError, func()),
) *valueReads {
	r := &valueReads{env: env, ports: ports, views: views, awaitValue: awaitValue}
	r.window = retryqueue.New(retryqueue.Options{
		MaxInFlight: 1,
		MaxRequests: env.Config().MaxPendingRequests,
		MaxBytes:    env.Config().MaxPendingBytes,
		Timeout:     env.Config().RequestTimeout,
	}, r, env.AfterTurn)
	return r
}

// CanJoin implements window.Sender. Reads are not batched.
func (r *valueReads) CanJoin(*valueReadBatch, *retryqueue.Request[*valueRead, struct{}]) bool {
	return false
}

// Send implements window.Sender. It runs the read's next step in the lane. The step has its own pin
// on the view, because the read may time out before the step ends.
func (r *valueReads) Send(b *valueReadBatch) bool {
	read := b.Requests()[0].Payload
	if !read.callerWaits() || r.window.Expired(r.env.Now(), b.Requests()[0]) {
		r.window.Fail(b, errValueReadTimeout)
		return false
	}
	markValueRead.Hit()
	if read.view == nil {
		read.view = r.views.AcquireView()
	}
	view := read.view
	view.Acquire() // cannot fail: the view is already pinned
	var more bool
	var err error
	r.ports.ValueLane.Run(func() { more, err = read.step(view) }, func() {
		r.steps++
		view.Release()
		if !b.Done() {
			r.handleStep(b, more, err)
		}
	})
	return true
}

// MayBeLost implements window.Sender.
func (r *valueReads) MayBeLost() bool { return false }

// TimeoutError implements window.Sender.
func (r *valueReads) TimeoutError(port.Instant, *valueReadBatch) error {
	return errValueReadTimeout
}

// buildReadSet builds the read set of a request that has had the given number of conflicts. done
// gets the request to propose, or an error after which the request certainly has no effect.
func (r *valueReads) buildReadSet(
	priority core.Priority, request *pb.InternalRaftRequest, conflicts int,
	done func(*pb.InternalRaftRequest, error),
) {
	size := logentry.RequestSize(request)
	if !priority.FollowUp && !r.window.Admits(priority, size) {
		r.env.AfterTurn(func() { done(nil, rpctypes.ErrGRPCRequestTooManyRequests) })
		return
	}
	var finder *statemachine.ReadSetBuilder
	var withReadSet *pb.InternalRaftRequest
	bytes := r.env.Config().Limits.ColdReadBytes
	step := func(v *statemachine.View) (more bool, err error) {
		if finder == nil {
			finder = v.NewReadSetBuilder(request, conflicts)
		}
		more = finder.Step(bytes)
		if !more {
			withReadSet, err = finder.Request()
			finder = nil
		}
		return more, err
	}
	r.add(&valueRead{step: step, forReadSet: true, priority: priority}, size, func(err error) {
		switch err {
		case nil:
			done(withReadSet, nil)
		case errValueReadTimeout:
			done(nil, core.ErrNotProposed)
		case core.ErrStopped:
			done(nil, core.ErrNotProposable)
		default:
			done(nil, err)
		}
	})
}

// loadResponse reads the values that a response lacks. It must be called before the entry's effect
// is published. It pins the state machine's previous view, which keeps the values through any
// compaction. The view that readers get will not do: in a turn that installs a snapshot, it may
// belong to the replaced state machine.
func (r *valueReads) loadResponse(priority core.Priority, unread *statemachine.Unread, done func(error)) {
	view := r.env.Machine().Published()
	view.Acquire() // cannot fail: the state machine holds a pin
	bytes := r.env.Config().Limits.ColdReadBytes
	step := func(v *statemachine.View) (bool, error) { return unread.Load(v, bytes) }
	// Responses get a queue of their own, so that they do not wait behind the client's read sets.
	priority.Client += " (answers)"
	r.add(&valueRead{step: step, view: view, priority: priority}, 0, func(err error) {
		if err == errValueReadTimeout {
			err = rpctypes.ErrGRPCTimeout
		}
		done(err)
	})
}

// add queues a read, and unpins its view when it ends.
func (r *valueReads) add(read *valueRead, bytes int, done func(error)) {
	before := r.steps
	r.env.RequestTurn()
	r.window.Add(r.env.Now(), read.priority, read, bytes, func(_ struct{}, err error) {
		// An applied write gets its response however long that takes, unless the disk hangs.
		if err == errValueReadTimeout && !read.forReadSet && read.awaited == nil &&
			read.callerWaits() && r.steps > before {
			markResponseReadSlow.Hit()
			r.add(read, bytes, done)
			return
		}
		read.unpin()
		done(err)
	})
}

// handleStep handles the result of a step. An unfinished read goes to the back of the queue. A read
// that has met a damaged value is parked until the value is repaired or given up.
func (r *valueReads) handleStep(b *valueReadBatch, more bool, err error) {
	req := b.Requests()[0]
	read := req.Payload
	damaged, _ := err.(*store.ValueError)
	switch {
	case more:
		r.window.Finish(b)
		r.window.Add(req.Start, read.priority, read, req.Bytes, req.Done)
	case damaged == nil || damaged.Repeats(read.awaited):
		r.window.Finish(b)
		r.env.AfterTurn(func() { req.Done(struct{}{}, err) })
	default:
		markValueDamaged.Hit()
		read.awaited = damaged
		if read.forReadSet {
			read.unpin()
		}
		r.window.Park(b)
		r.awaitValue(damaged, func() {
			if !b.Done() {
				r.window.Resubmit(r.env.Now(), b)
			}
		})
	}
}

func (r *valueRead) unpin() {
	if r.view != nil {
		r.view.Release()
		r.view = nil
	}
}

// callerWaits reports whether the caller still waits.
func (r *valueRead) callerWaits() bool {
	return r.priority.Cancellation == nil || r.priority.Cancellation.Ended() == nil
}
