package driver

import (
	"context"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	calls "github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// fake is a member that answers proposals after a trip through its lane, and reads at the end of the turn. It notices calls
// that overlap.
type fake struct {
	t     *testing.T
	clock port.Clock
	lane  port.Lane
	view  *statemachine.View

	turning  atomic.Bool
	received []string
	pending  []func()
	index    uint64
	ends     int
	stopping bool
	// hold keeps answers back until release.
	hold bool
	held []func()
	// onReceive is called for each message.
	onReceive func(payload []byte)
	registry  watch.Registry
	ignoreEnd bool // Stop never finishes
	local     bool // reads need no turn
}

func newFake(t *testing.T) *fake {
	return &fake{t: t, view: statemachine.New().Publish()}
}

// start drives f, and stops the driver when the test ends.
func (f *fake) start(o Options) *Driver {
	d := New(o)
	f.clock, f.lane = d.Clock(), d.Lane()
	d.Start(f)
	f.t.Cleanup(func() { _ = d.Stop(context.Background()) })
	return d
}

func (f *fake) enter() func() {
	if !f.turning.CompareAndSwap(false, true) {
		f.t.Error("two calls into the member at a time")
	}
	return func() { f.turning.Store(false) }
}

func (f *fake) PeerConnected(port.MemberID, port.Formats) {}
func (f *fake) Gone(port.MemberID)                        {}

func (f *fake) ReportedRemoved(port.MemberID) {}

func (f *fake) ChangeMembers(membership.Change, func(core.Applied, error)) {}

func (f *fake) TransferLeadership(port.MemberID, func(error)) {}

func (f *fake) ReleaseSpace() {}

func (f *fake) Receive(_ port.MemberID, payload []byte) {
	defer f.enter()()
	f.received = append(f.received, string(payload))
	if f.onReceive != nil {
		f.onReceive(payload)
	}
}

func (f *fake) Propose(_ core.Priority, _ *pb.InternalRaftRequest, done func(core.Applied, error)) {
	defer f.enter()()
	answer := func() {
		f.index++
		done(core.Applied{Index: f.index}, nil)
	}
	if f.stopping { // it gives its lane nothing to do any more
		f.answer(func() { done(core.Applied{}, ErrStopped) })
		return
	}
	if f.hold {
		f.held = append(f.held, answer)
		return
	}
	f.lane.Run(func() {}, func() { f.pending = append(f.pending, answer) })
}

func (f *fake) Linearize(_ core.Priority, done func(*statemachine.View, error)) {
	defer f.enter()()
	f.answer(func() {
		f.view.Acquire()
		done(f.view, nil)
	})
}

// Renew answers with the lease's id for a TTL.
func (f *fake) Renew(id int64, done func(int64, error)) {
	defer f.enter()()
	f.answer(func() { done(id, nil) })
}

func (f *fake) LeaseDeadlines() []lease.Deadline { return nil }

func (f *fake) TimeToLive(id int64, done func(lease.TTL, error)) {
	defer f.enter()()
	f.answer(func() { done(lease.TTL{Granted: id, Found: true}, nil) })
}

func (f *fake) AwaitLeader(done func(error)) {
	defer f.enter()()
	f.answer(func() { done(nil) })
}

func (f *fake) answer(answer func()) {
	if f.hold {
		f.held = append(f.held, answer)
		return
	}
	f.pending = append(f.pending, answer)
}

func (f *fake) Watch() *watch.Registry { return &f.registry }

func (f *fake) TryLinearize() (*statemachine.View, bool) {
	if f.local && f.view.Acquire() {
		return f.view, true
	}
	return nil, false
}
func (f *fake) AcquireView() *statemachine.View { f.view.Acquire(); return f.view }
func (f *fake) Status() node.Status {
	return node.Status{RaftState: core.RaftState{Term: uint64(f.ends)}}
}

func (f *fake) Stop(done func()) {
	defer f.enter()()
	if f.ignoreEnd {
		return
	}
	f.stopping = true
	f.lane.Run(func() {}, done)
}

func (f *fake) EndTurn() {
	defer f.enter()()
	f.ends++
	pending := f.pending
	f.pending = nil
	for _, fn := range pending {
		fn()
	}
}

// lent says whether someone other than the fake holds its view.
func (f *fake) lent() bool {
	f.view.Release()
	return f.view.Acquire()
}

// do runs fn in a turn.
func do(t *testing.T, d *Driver, fn func()) {
	t.Helper()
	if err := inTurn(d, fn); err != nil {
		t.Fatal(err)
	}
}

func inTurn(d *Driver, fn func()) error {
	return d.Begin(context.Background(), func(_ calls.Replica, done func()) func() {
		fn()
		done()
		return nil
	})
}

func linearize(d *Driver, ctx context.Context) (*statemachine.View, error) {
	a := d.Wait(ctx, calls.Need{Kind: calls.Linearize})
	return a.View, a.Err
}

func renew(d *Driver, ctx context.Context, lease int64) (ttl int64, err error) {
	a := d.Wait(ctx, calls.Need{Kind: calls.Renew, Lease: lease})
	return a.Lease.Granted, a.Err
}

func timeToLive(d *Driver, ctx context.Context, lease int64) (lease.TTL, error) {
	a := d.Wait(ctx, calls.Need{Kind: calls.TimeToLive, Lease: lease})
	return a.Lease, a.Err
}

// AwaitValue implements call.Replica.
func (f *fake) AwaitValue(_ *store.ValueError, done func()) { done() }
