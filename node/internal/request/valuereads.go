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

// coldReads read values from the files for this member's own writes: before one is proposed, what
// its effect depends on; after it is applied, what its answer names. Only that write waits for them.
// One step of a read runs at a time, in a lane, and clients take turns.
type coldReads struct {
	env    *core.Env
	window *window.Window[*coldRead, struct{}, struct{}]
	views  *state.Views
	ports  *Ports
	// await is Hooks.AwaitValue.
	await func(*statemachine.ValueError, func())
	// steps counts those that the lane has finished.
	steps uint64
}

// coldRead is one piece of such work.
type coldRead struct {
	// step may wait for the disk. Its error is a ValueError; the next step begins anew then.
	step func(*statemachine.View) (more bool, err error)
	// view is pinned until the read is over. Findings take the newest one each time they begin.
	view     *statemachine.View
	findings bool
	rank     core.Rank
	// awaited is the damaged value that other members were asked for last.
	awaited *statemachine.ValueError
}

func (one *coldRead) unpin() {
	if one.view != nil {
		one.view.Release()
		one.view = nil
	}
}

func (one *coldRead) wanted() bool {
	return one.rank.Patience == nil || one.rank.Patience.Ended() == nil
}

type coldFlight = window.Batch[*coldRead, struct{}, struct{}]

// errNotRead ends a read that has taken too long, or that nobody waits for.
var errNotRead = errors.New("node: timed out reading values")

func newColdReads(c *core.Env, ports *Ports, v *state.Views, await func(*statemachine.ValueError, func())) *coldReads {
	r := &coldReads{env: c, ports: ports, views: v, await: await}
	r.window = window.New(window.Options{
		MaxInFlight: 1, MaxRequests: c.Config().MaxPendingRequests, MaxBytes: c.Config().MaxPendingBytes,
		Timeout: c.Config().RequestTimeout,
	}, r, c.Later)
	return r
}

// find reads what a request depends on that was put off so many times. done gets the request to
// propose, or an error after which it certainly has no effect.
func (r *coldReads) find(rank core.Rank, request *pb.InternalRaftRequest, putOff int, done func(*pb.InternalRaftRequest, error)) {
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
		if more = finder.Step(bytes); !more {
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

// complete reads what an answer lacks. It is called before the entry's effect is published: the
// machine's view of before keeps the values, whatever is compacted meanwhile. Readers may still get
// a view of another machine, in the turn that installs a snapshot.
func (r *coldReads) complete(rank core.Rank, unread *statemachine.Unread, done func(error)) {
	view := r.env.Machine().Published()
	view.Acquire() // the machine has it pinned, so this can't fail
	bytes := r.env.Config().Limits.ColdReadBytes
	step := func(v *statemachine.View) (bool, error) { return unread.Load(v, bytes) }
	rank.Client += " (answers)" // a line of their own: they don't wait behind the client's findings
	r.add(&coldRead{step: step, view: view, rank: rank}, 0, func(err error) {
		if err == errNotRead {
			err = rpctypes.ErrGRPCTimeout
		}
		done(err)
	})
}

var markAnswerLate = mark.Staged("the answer of a write takes longer to read than a request may wait")

func (r *coldReads) add(one *coldRead, bytes int, done func(error)) {
	before := r.steps
	r.env.RequestTurn()
	r.window.Add(r.env.Now(), one.rank, one, bytes, func(_ struct{}, err error) {
		// A write that has taken effect is answered however long that takes, unless the disk hangs.
		if err == errNotRead && !one.findings && one.awaited == nil && one.wanted() && r.steps > before {
			markAnswerLate.Hit()
			r.add(one, bytes, done)
			return
		}
		one.unpin()
		done(err)
	})
}

// gather begins the next read.
func (r *coldReads) gather() { r.window.Flush(r.env.Now()) }

// CanJoin implements carrier: each read goes by itself.
func (r *coldReads) CanJoin(*coldFlight, *window.Request[*coldRead, struct{}]) bool { return false }

var markColdRead = mark.New("a write waits for values that are not in memory")

// Send implements carrier: it has the lane read. The lane has a pin of its own, as the read may be
// given up before it ends.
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
	view.Acquire() // it is pinned already, so this can't fail
	var more bool
	var err error
	r.ports.ValueLane.Run(func() { more, err = one.step(view) }, func() {
		r.steps++
		if view.Release(); !f.Done() {
			r.stepped(f, more, err)
		}
	})
	return true
}

var markColdDamaged = mark.Rare("a write waits for a value that is damaged on this member's disk")

// stepped answers a read, or has it go on: after the others that wait, or when other members have
// been asked for a value.
func (r *coldReads) stepped(f *coldFlight, more bool, err error) {
	w, one := f.Requests()[0], f.Requests()[0].Payload
	switch damaged, _ := err.(*statemachine.ValueError); {
	case more:
		r.window.Finish(f)
		r.window.Add(w.Start, one.rank, one, w.Bytes, w.Done)
	case damaged == nil || damaged.Repeats(one.awaited):
		r.window.Finish(f)
		r.env.Later(func() { w.Done(struct{}{}, err) })
	default:
		markColdDamaged.Hit()
		if one.awaited = damaged; one.findings {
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

// MayBeLost implements carrier.
func (r *coldReads) MayBeLost() bool { return false }

// TimeoutError implements carrier.
func (r *coldReads) TimeoutError(port.Instant, *coldFlight) error { return errNotRead }
