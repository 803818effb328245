package node

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// coldReads read values from the files for this member's own writes: before one is proposed, what
// its effect depends on; after it is applied, what its answer names. Only that write waits for them.
// One read runs at a time, in a lane, and clients take turns.
type coldReads struct {
	*core
	window  *window[*coldRead, struct{}, struct{}]
	views   *views
	mending *mending
}

// coldRead is one piece of such work.
type coldRead struct {
	// read may wait for the disk. Its error is a ValueError.
	read func(*statemachine.View) error
	// view is pinned until the read is over; nil: the newest one serves.
	view     *statemachine.View
	patience Patience
	// awaited is the damaged value that other members were asked for last.
	awaited *statemachine.ValueError
}

type coldFlight = flight[*coldRead, struct{}, struct{}]

// errNotRead ends a read that has taken too long, or that nobody waits for.
var errNotRead = errors.New("node: the values were not read in time")

func newColdReads(c *core, v *views, m *mending) *coldReads {
	r := &coldReads{core: c, views: v, mending: m}
	r.window = newWindow(windowOptions{
		underWay: 1, requests: c.config.MaxPendingRequests, bytes: c.config.MaxPendingBytes,
		timeout: c.config.RequestTimeout,
	}, r, c.later)
	return r
}

// find reads what a request depends on. done gets the request to propose, or an error after which it
// certainly has no effect.
func (r *coldReads) find(rank Rank, request *pb.InternalRaftRequest, done func(*pb.InternalRaftRequest, error)) {
	size := statemachine.RequestSize(request)
	if !rank.Owed && !r.window.admits(rank, size) {
		r.later(func() { done(nil, rpctypes.ErrGRPCRequestTooManyRequests) })
		return
	}
	var found *pb.InternalRaftRequest
	read := func(v *statemachine.View) (err error) {
		found, err = v.WithFindings(request)
		return err
	}
	r.wanted = true
	r.window.add(r.now(), rank, &coldRead{read: read, patience: rank.Patience}, size, func(_ struct{}, err error) {
		switch err {
		case nil:
			done(found, nil)
		case errNotRead:
			done(nil, ErrNotProposed)
		case ErrStopped:
			done(nil, ErrElsewhere)
		default:
			done(nil, err)
		}
	})
}

// complete reads what an answer lacks. It is called before the entry's effect is published: the
// machine's view of before keeps the values, whatever is compacted meanwhile. Readers may still get
// a view of another machine, in the turn that installs a snapshot.
func (r *coldReads) complete(rank Rank, unread *statemachine.Unread, done func(error)) {
	view := r.machine.Published()
	view.Acquire() // the machine has it pinned, so this can't fail
	r.wanted = true
	r.window.add(r.now(), rank, &coldRead{read: unread.Load, view: view, patience: rank.Patience}, 0, func(_ struct{}, err error) {
		if view.Release(); err == errNotRead {
			err = rpctypes.ErrGRPCTimeout
		}
		done(err)
	})
}

// gather begins the next read.
func (r *coldReads) gather() { r.window.fill(r.now()) }

// joins implements carrier: each read goes by itself.
func (r *coldReads) joins(*coldFlight, *waiter[*coldRead, struct{}]) bool { return false }

var markColdRead = mark.New("a write waits for values that are not in memory")

// send implements carrier: it has the lane read. The lane has a pin of its own, as the read may be
// given up before it ends.
func (r *coldReads) send(f *coldFlight) bool {
	one := f.requests[0].ask
	if one.patience != nil && one.patience.Ended() != nil {
		r.window.giveUp(f, errNotRead)
		return false
	}
	markColdRead.Hit()
	view := one.view
	if view == nil {
		view = r.views.AcquireView()
	} else {
		view.Acquire() // it is pinned already, so this can't fail
	}
	var err error
	r.ports.ValueLane.Run(func() { err = one.read(view) }, func() {
		if view.Release(); !f.over {
			r.ended(f, err)
		}
	})
	return true
}

var markColdDamaged = mark.Rare("a write waits for a value that is damaged on this member's disk")

// ended answers a read, or has it made again when other members have been asked for a value.
func (r *coldReads) ended(f *coldFlight, err error) {
	one := f.requests[0].ask
	damaged, _ := err.(*statemachine.ValueError)
	if damaged == nil || damaged.Repeats(one.awaited) {
		done := r.window.take(f)[0].done
		r.later(func() { done(struct{}{}, err) })
		return
	}
	markColdDamaged.Hit()
	one.awaited = damaged
	r.window.land(f)
	r.mending.await(damaged, func() {
		if !f.over {
			r.window.relaunch(r.now(), f)
		}
	})
}

// mayBeLost implements carrier.
func (r *coldReads) mayBeLost() bool { return false }

// tooLate implements carrier.
func (r *coldReads) tooLate(port.Instant, *coldFlight) error { return errNotRead }
