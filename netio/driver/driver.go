// Package driver runs a member's event loop in production. In each turn, it passes an inbox of peer
// messages, API calls and lane completions to the member, fires the timers, and calls EndTurn once.
// The loop goroutine sleeps while idle. A goroutine that submits an item meanwhile runs one turn
// itself: an inline turn. The package also provides the member's clock and lanes, and lets API
// handlers wait for the member (Wait).
//
// Package node/api/call defines the calls. The caller builds the member: New, then node.Open with
// Clock and Lane, then Start. Other netio packages provide the network and disk.
//
// Concurrency: Clock, Lane and Start are called first, from one goroutine. After that, any
// goroutine may call a Driver's methods. One goroutine at a time runs a turn, and the inbox's lock
// orders the handoff. Only that goroutine touches the member, except for TryLinearize and
// AcquireView. Code in a turn may take locks, so callers of the Driver must not hold those.
package driver

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/interleave/sync"
	"github.com/detcd/detcd/node"
	calls "github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Driven is the member that a driver runs: *node.Member. Only TryLinearize and AcquireView may be
// called outside a turn.
type Driven interface {
	calls.Replica
	Receive(from port.MemberID, payload []byte)
	PeerConnected(from port.MemberID, f port.Formats)
	ReportedRemoved(by port.MemberID)
	Gone(peer port.MemberID)
	TryLinearize() (*statemachine.View, bool)
	Stop(done func())
	EndTurn()
}

// Options configures a driver. Zero values select the defaults.
type Options struct {
	// InboxBytes and InboxMessages bound the queued peer messages (defaults 64 MiB and 16,384).
	// Beyond them Receive blocks, and TCP slows the peer down. One message always fits.
	InboxBytes    int
	InboxMessages int
	// StopLimit bounds a graceful stop (default 1.5 s, which etcd's users rely on).
	StopLimit time.Duration
	// Observer, if not nil, is notified of each turn.
	Observer Observer
}

const (
	defaultInboxBytes    = 64 << 20
	defaultInboxMessages = 16384
	defaultStopLimit     = 1500 * time.Millisecond
)

// ErrNotGraceful is returned by Stop if the member did not stop in time. Acknowledged writes are as
// safe as after a crash.
var ErrNotGraceful = errors.New("graceful shutdown timed out; the member was stopped forcibly")

// Driver runs one member's event loop.
type Driver struct {
	options    Options
	member     Driven
	inbox      inbox
	clock      clock
	lanes      []*lane
	failed     chan error
	failOnce   sync.Once
	stopOnce   sync.Once
	stopErr    error
	loopDone   chan struct{} // closed after the last turn
	exiting    atomic.Bool   // set once the loop starts to exit
	callPool   sync.Pool     // of *call
	status     atomic.Pointer[node.Status]
	hooks      atomic.Pointer[turnHooks] // nil if there are none
	inboxEmpty func() bool               // inbox.empty, bound once

	// Only the goroutine that runs a turn uses the rest.
	pending       callList // passed to the member, not yet completed
	memberStopped bool
}

// New returns a driver without a member. Before Start, its only valid query is Status.
func New(o Options) *Driver {
	if o.InboxBytes == 0 {
		o.InboxBytes = defaultInboxBytes
	}
	if o.InboxMessages == 0 {
		o.InboxMessages = defaultInboxMessages
	}
	if o.StopLimit == 0 {
		o.StopLimit = defaultStopLimit
	}
	d := &Driver{options: o, failed: make(chan error, 1), loopDone: make(chan struct{})}
	d.status.Store(&node.Status{})
	d.inbox.init(o.InboxBytes, o.InboxMessages)
	d.inboxEmpty = d.inbox.empty
	d.clock.init()
	return d
}

// Clock returns the member's clock.
func (d *Driver) Clock() port.Clock { return &d.clock }

// Lane returns a new lane, an ordered work queue with its own goroutine.
func (d *Driver) Lane() port.Lane { return d.addLane(false) }

// OptionalLane is like Lane, for optional work. Work that has not begun when the member stops is
// dropped, and the stop still counts as graceful.
func (d *Driver) OptionalLane() port.Lane { return d.addLane(true) }

func (d *Driver) addLane(optional bool) port.Lane {
	l := newLane(d, optional)
	d.lanes = append(d.lanes, l)
	return l
}

// Start starts m's event loop.
func (d *Driver) Start(m Driven) {
	d.member = m
	d.publishStatus()
	d.inbox.inlineTurn = d.inlineTurn
	go d.run()
}

// Wait submits a call's request to the member (a Need of any Kind), and waits for the result. An
// error is the member's or ctx's; with ctx's, the outcome is unknown. The caller must release a
// returned view.
func (d *Driver) Wait(ctx context.Context, need calls.Need) calls.Result {
	if need.Kind == calls.Linearize {
		if v, ok := d.TryLinearize(); ok {
			return calls.Result{View: v}
		}
	}
	if err := ctx.Err(); err != nil {
		return calls.Result{Err: err}
	}
	return newCall(d, need).wait(ctx)
}

// TryLinearize returns a view with all acknowledged writes, if that needs no turn, as in a
// single-member cluster. The caller must release it.
func (d *Driver) TryLinearize() (*statemachine.View, bool) {
	v, ok := d.member.TryLinearize()
	// The order matters: an aborted member does not know that it has stopped, and another may have
	// replaced it.
	if ok && d.exiting.Load() {
		v.Release()
		return nil, false
	}
	return v, ok
}

// Ask submits the needs of several calls for one turn, and does not wait for the results.
func (d *Driver) Ask(waits []calls.Wait) {
	var first *call
	for i := len(waits) - 1; i >= 0; i-- {
		c := newCall(d, waits[i].Need)
		c.waiter = waits[i].For
		c.nextInGroup = first
		first = c
	}
	if first != nil && !d.submit(item{kind: itemCall, call: first}, neverIdle) {
		first.reject()
	}
}

// Propose proposes an internal request, rather than a client's, and waits until it is applied. The
// member takes ownership of r. Errors are those of Wait.
func (d *Driver) Propose(ctx context.Context, r *pb.InternalRaftRequest) (core.Applied, error) {
	result := d.Wait(ctx,
		calls.Need{Kind: calls.Propose, Request: r, Priority: core.Priority{Urgent: true}})
	return result.Applied, result.Err
}

// View returns the member's newest view, which may be stale. The caller must release it.
func (d *Driver) View() *statemachine.View { return d.member.AcquireView() }

// Status returns the member's status as of its last turn. It does not block.
func (d *Driver) Status() node.Status { return *d.status.Load() }

// Receive passes a peer's message to the member, which takes ownership of payload. It blocks while
// the inbox is full.
func (d *Driver) Receive(from port.MemberID, payload []byte) {
	if d.inbox.submitMessage(from, payload) {
		d.runAfterTurn(d.inboxEmpty)
	}
}

// submit adds an item to the inbox. It may run an inline turn, followed by deferred work while idle
// returns true.
func (d *Driver) submit(it item, idle func() bool) (open bool) {
	open, ranTurn := d.inbox.submit(it)
	if ranTurn {
		d.runAfterTurn(idle)
	}
	return open
}

// PeerConnected passes the format versions of a peer's handshake to the member. It does not block.
func (d *Driver) PeerConnected(from port.MemberID, f port.Formats) {
	d.inbox.push(item{kind: itemPeerFormats, from: from, formats: f})
}

// ReportedRemoved notifies the member that a peer reports it as removed. It does not block.
func (d *Driver) ReportedRemoved(by port.MemberID) {
	d.inbox.push(item{kind: itemRemoved, from: by})
}

// Gone notifies the member that a peer's process has exited. It does not block.
func (d *Driver) Gone(peer port.MemberID) {
	d.inbox.push(item{kind: itemPeerExited, from: peer})
}

// Fail delivers err through Failed; only the first error counts. It is for the member's observer,
// and does not block.
func (d *Driver) Fail(err error) {
	d.failOnce.Do(func() { d.failed <- err })
}

// Failed delivers the member's fatal error, or a *PanicError, at most once. The member then fails
// all calls until Stop.
func (d *Driver) Failed() <-chan error { return d.failed }

// Stop stops the member, which transfers leadership, completes pending calls and finishes running
// work. After StopLimit, or once ctx is done, Stop aborts it as a crash would, and returns
// ErrNotGraceful. Later calls wait for the first, and return the same result. The driver need not
// have been started.
func (d *Driver) Stop(ctx context.Context) error {
	d.stopOnce.Do(func() { d.stopErr = d.shutdown(ctx) })
	return d.stopErr
}

func (d *Driver) shutdown(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, d.options.StopLimit)
	defer cancel()
	graceful := true
	if d.member == nil {
		d.inbox.close()
	} else {
		graceful = d.stopMember(ctx)
	}
	for _, l := range d.lanes {
		if !l.close(ctx) {
			graceful = false
		}
	}
	if !graceful {
		return ErrNotGraceful
	}
	return nil
}

// AfterLanes runs fn once no lane is working. Call it after Stop. It returns fn's error, unless
// Stop abandoned running work: then it returns nil, and fn runs when that work finishes.
func (d *Driver) AfterLanes(fn func() error) error {
	for _, l := range d.lanes {
		select {
		case <-l.exited:
		default:
			go func() {
				<-l.exited
				_ = d.AfterLanes(fn) // Stop has already returned ErrNotGraceful
			}()
			return nil
		}
	}
	return fn()
}

// stopMember stops the member, and reports whether it stopped gracefully.
func (d *Driver) stopMember(ctx context.Context) bool {
	d.inbox.push(item{kind: itemStop})
	select {
	case <-d.loopDone:
	case <-ctx.Done():
		d.closeInbox()
		<-d.loopDone
	}
	return d.memberStopped
}

// run runs turns until the member has stopped or the inbox is closed.
func (d *Driver) run() {
	defer close(d.loopDone)
	for !d.memberStopped {
		items, open := d.inbox.take(&d.clock)
		if !open {
			break
		}
		if d.memberStopped { // in an inline turn; the member never sees these items
			rejectCalls(items)
			break
		}
		d.turn(items)
		d.inbox.recycle(items)
		d.runAfterTurn(d.inboxEmpty)
	}
	d.exiting.Store(true)
	d.closeInbox()
	for c := d.pending.first(); c != nil; c = d.pending.first() {
		c.complete(calls.Result{Err: ErrStopped})
	}
}

// closeInbox closes the inbox, and rejects the calls in it.
func (d *Driver) closeInbox() { rejectCalls(d.inbox.close()) }

func rejectCalls(items []item) {
	for i := range items {
		if items[i].kind == itemCall {
			items[i].call.reject()
		}
	}
}

// maxRecycledItems is the capacity of the largest item slice that is reused.
const maxRecycledItems = 1 << 14

// turn runs one iteration of the event loop. Messages come before timers: after a pause, a queued
// heartbeat must be handled before the timer that would miss it.
func (d *Driver) turn(items []item) {
	if hooks := d.hooks.Load(); hooks != nil {
		hooks.beforeTurn()
	}
	handled := 0
	defer d.recoverPanic(func() { d.abortAfterPanic(items[handled:]) })
	d.clock.beginTurn()
	d.observeBegin(items)
	for ; handled < len(items); handled++ {
		d.handle(&items[handled])
	}
	fired := d.clock.fire()
	d.member.EndTurn()
	d.publishStatus()
	d.observeEnd(fired)
}

// inlineTurn runs one turn while the loop goroutine sleeps. It reports whether that goroutine must
// wake: the member has stopped, or a new timer is due before its wake timer.
func (d *Driver) inlineTurn(items []item) (wakeLoop bool) {
	d.turn(items)
	return d.memberStopped || d.clock.needsRearm()
}

func (d *Driver) publishStatus() {
	s := d.member.Status()
	d.status.Store(&s)
}

func (d *Driver) handle(it *item) {
	switch it.kind {
	case itemMessage:
		d.member.Receive(it.from, it.payload)
	case itemCall:
		for c := it.call; c != nil; c = it.call {
			it.call, c.nextInGroup = c.nextInGroup, nil // so that abortAfterPanic finds the rest
			d.startCall(c)
		}
	case itemFunc:
		it.fn()
	case itemPeerFormats:
		d.member.PeerConnected(it.from, it.formats)
	case itemRemoved:
		d.member.ReportedRemoved(it.from)
	case itemPeerExited:
		d.member.Gone(it.from)
	case itemStop:
		d.member.Stop(func() { d.memberStopped = true })
	}
}

// startCall passes a call to the member, unless it was abandoned.
func (d *Driver) startCall(c *call) {
	if c.state.Load() == callAbandoned {
		c.recycle()
		return
	}
	d.pending.add(c)
	need := c.need
	c.need.Request = nil // the member owns it now
	c.request.Submit(d.member, need)
}
