// Package driver gives a member its turns in the real world: a goroutine drains an inbox of messages, API calls, timers and
// finished work, lets the member handle all of it, and ends the turn once. While there is nothing to do it sleeps. Whoever puts something in then takes one
// turn itself, as a guest. The package also has the member's clock and lanes, and the wait of the doors for what their calls need (Wait).
//
// What a call means is node/call's. The caller builds the member: New, then node.Open with Clock and Lane, then Start. The network and the disk are other
// packages of netio.
//
// Concurrency: the methods of a Driver may be called by any goroutine, from Start on; Clock, Lane and Start itself come
// before that, from one goroutine. One goroutine at a time takes turns: the driver's, or a guest. It alone touches the member; TryLinearize and
// AcquireView are exempt. The inbox's lock hands turns over. Whatever is called from a turn may take locks: a caller of the Driver must not hold
// one of those.
package driver

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/interleave/sync"
	"github.com/detcd/detcd/node"
	calls "github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
)

// Driven is what a driver drives: *node.Member. Only TryLinearize and AcquireView may be called outside of a turn.
type Driven interface {
	calls.Replica
	Receive(from port.MemberID, payload []byte)
	Greeted(from port.MemberID, f port.Formats)
	Dismissed(by port.MemberID)
	Gone(peer port.MemberID)
	TryLinearize() (*View, bool)
	Stop(done func())
	EndTurn()
}

// Options of a driver. Zero values mean the default.
type Options struct {
	// InboxBytes and InboxMessages bound the messages of peers that wait for a turn (defaults 64 MiB and 16,384); beyond them
	// Receive blocks, and TCP slows the peer down. One message always fits.
	InboxBytes    int
	InboxMessages int
	// StopLimit bounds a graceful stop (default 1.5 s, etcd's users count on it).
	StopLimit time.Duration
	// Observer is told of each turn. Nil: nobody is.
	Observer Observer
}

const (
	defaultInboxBytes    = 64 << 20
	defaultInboxMessages = 16384
	defaultStopLimit     = 1500 * time.Millisecond
)

// ErrNotGraceful is Stop's answer when the member had not finished when the time was up. What it acknowledged is as safe as
// after a crash.
var ErrNotGraceful = errors.New("graceful shutdown timed out; the member was stopped forcibly")

// Driver drives one member.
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
	loopDone   chan struct{} // closed when the last turn is over
	exiting    atomic.Bool   // the last turn has begun to be over
	callPool   sync.Pool     // of *call, for use again
	status     atomic.Pointer[Status]
	hooks      atomic.Pointer[turnHooks] // nil: there are none
	inboxEmpty func() bool               // nothing waits for a turn

	// The rest belongs to whoever takes turns.
	pending       callList // in the member's hands
	memberStopped bool     // the member has stopped
}

// New returns a driver without a member. Until Start it may be asked for its Status alone.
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
	d.status.Store(&Status{})
	d.inbox.init(o.InboxBytes, o.InboxMessages)
	d.inboxEmpty = d.inbox.empty
	d.clock.init()
	return d
}

// Clock returns the member's clock.
func (d *Driver) Clock() port.Clock { return &d.clock }

// Lane returns a new lane of the member, a goroutine of its own.
func (d *Driver) Lane() port.Lane { return d.addLane(false) }

// SpareLane is Lane for work that nobody misses: what has not begun when the member stops is left out, and the stop is in good order all the same.
func (d *Driver) SpareLane() port.Lane { return d.addLane(true) }

func (d *Driver) addLane(optional bool) port.Lane {
	l := newLane(d, optional)
	d.lanes = append(d.lanes, l)
	return l
}

// Start begins with the turns of m.
func (d *Driver) Start(m Driven) {
	d.member = m
	d.publishStatus()
	d.inbox.inlineTurn = d.inlineTurn
	go d.run()
}

// Wait waits for what a call needs, whatever Kind that is. Errors are those of the member, and ctx's: then the outcome is unknown. A view comes pinned: the
// caller releases it.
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

// TryLinearize returns a view that holds all that was acknowledged, if that needs no turn: where the
// member is alone. It is pinned: the caller releases it.
func (d *Driver) TryLinearize() (*View, bool) {
	v, ok := d.member.TryLinearize()
	// Asked in this order: a member that was cut off does not know that it has ended, and another may be at its place.
	if ok && d.exiting.Load() {
		v.Release()
		return nil, false
	}
	return v, ok
}

// Ask has the member asked for what many calls need, in one turn, and waits for none of it.
func (d *Driver) Ask(waits []calls.Wait) {
	var first *call
	for i := len(waits) - 1; i >= 0; i-- {
		c := newCall(d, waits[i].Need)
		c.waiter, c.nextInGroup = waits[i].For, first
		first = c
	}
	if first != nil && !d.submit(item{kind: itemCall, call: first}, neverIdle) {
		first.reject()
	}
}

// Propose has a request of this process's own, and not of a client's, put into the log and applied, and waits for that. The request belongs to the member from this
// call on. Errors are those of Wait.
func (d *Driver) Propose(ctx context.Context, r *pb.InternalRaftRequest) (Applied, error) {
	result := d.Wait(ctx, calls.Need{Kind: calls.Propose, Request: r, Rank: node.Rank{First: true}})
	return result.Applied, result.Err
}

// View returns the newest view this member knows of, which may be old. It is pinned: the caller releases it.
func (d *Driver) View() *View { return d.member.AcquireView() }

// Status returns what the member said of itself at the end of its last turn. It does not wait.
func (d *Driver) Status() Status { return *d.status.Load() }

// Receive hands the member a message from another one. It blocks while the inbox is full. The payload belongs to the member.
func (d *Driver) Receive(from port.MemberID, payload []byte) {
	if d.inbox.submitMessage(from, payload) {
		d.runAfterTurn(d.inboxEmpty)
	}
}

// submit puts an item into the inbox. It may take a turn, and do errands while free says that the caller can.
func (d *Driver) submit(it item, idle func() bool) (open bool) {
	open, ranTurn := d.inbox.submit(it)
	if ranTurn {
		d.runAfterTurn(idle)
	}
	return open
}

// Greeted tells the member what another one says of format versions. It does not wait.
func (d *Driver) Greeted(from port.MemberID, f port.Formats) {
	d.inbox.push(item{kind: itemPeerFormats, from: from, formats: f})
}

// Dismissed tells the member that another one knows of its removal. It does not wait.
func (d *Driver) Dismissed(by port.MemberID) {
	d.inbox.push(item{kind: itemRemoved, from: by})
}

// Gone tells the member that another one's process has ended. It does not wait.
func (d *Driver) Gone(peer port.MemberID) {
	d.inbox.push(item{kind: itemPeerExited, from: peer})
}

// Fail makes err what Failed delivers; the first one counts. It is for the member's observer, and does not block.
func (d *Driver) Fail(err error) {
	d.failOnce.Do(func() { d.failed <- err })
}

// Failed delivers the error that made the member give up, once, if that happens: its own, or a *Bug. The member then answers all calls with
// errors, until Stop.
func (d *Driver) Failed() <-chan error { return d.failed }

// Stop ends the member. The member hands leadership over, answers what waits, and finishes the work that runs. After StopLimit, or when ctx is done, it is cut
// off as by a crash, and Stop returns ErrNotGraceful. Later calls of Stop wait for the first one and return the same. A driver that was never started can be
// stopped, too.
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

// AfterLanes is for what must not meet a lane's work. It comes after Stop, and returns what fn does.
// But Stop may have given up on a piece of work: then fn runs later, once that is over.
func (d *Driver) AfterLanes(fn func() error) error {
	for _, l := range d.lanes {
		select {
		case <-l.exited:
		default:
			go func() {
				<-l.exited
				_ = d.AfterLanes(fn) // Stop has reported that the end was not in good order
			}()
			return nil
		}
	}
	return fn()
}

// stopMember has the member stop, and reports whether it did so by itself.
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

// run takes turns until the member has stopped or the inbox is closed.
func (d *Driver) run() {
	defer close(d.loopDone)
	for !d.memberStopped {
		items, open := d.inbox.take(&d.clock)
		if !open {
			break
		}
		if d.memberStopped { // in a guest's turn; the member sees none of these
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

// closeInbox refuses the calls that the member has not seen and never will.
func (d *Driver) closeInbox() { rejectCalls(d.inbox.close()) }

func rejectCalls(items []item) {
	for i := range items {
		if items[i].kind == itemCall {
			items[i].call.reject()
		}
	}
}

// maxSpareItems is the largest inbox that is kept for use again.
const maxSpareItems = 1 << 14

// turn handles what has come. Messages go before timers. After a pause a heartbeat may wait here: it must be seen before the timer that would find it
// missing.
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

// inlineTurn takes one turn in place of the driver's goroutine, which sleeps. It reports whether that goroutine has something to do after the turn: a timer
// that was set in the turn may be due before the alarm that the goroutine waits for.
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
			it.call, c.nextInGroup = c.nextInGroup, nil // so that abortAfterPanic finds the others
			d.startCall(c)
		}
	case itemFunc:
		it.fn()
	case itemPeerFormats:
		d.member.Greeted(it.from, it.formats)
	case itemRemoved:
		d.member.Dismissed(it.from)
	case itemPeerExited:
		d.member.Gone(it.from)
	case itemStop:
		d.member.Stop(func() { d.memberStopped = true })
	}
}

// startCall hands a call to the member, unless nobody waits for it any more.
func (d *Driver) startCall(c *call) {
	if c.state.Load() == callAbandoned {
		c.recycle()
		return
	}
	d.pending.add(c)
	need := c.need
	c.need.Request = nil // it is the member's
	c.request.Ask(d.member, need)
}
