package client

import (
	"bytes"
	"io"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/frontend"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// Link adds checks and a rough client to a frontend.Link. Its owner sets the functions that it
// needs, and then gives it the client's first message. All of it happens in turns.
type Link struct {
	front   frontend.Link
	runtime *callRuntime
	conn    *Connection
	method  *frontend.Method
	caller  call.Caller
	seq     int
	watches *watchStream // nil: it is no stream of watches
	wire    *http2Stream // whose windows it has to mind; nil: there are none

	// deadline may end before the member is told that the client has left; nil: it does not.
	deadline node.Patience
	// clientPresent says whether the client is still there.
	clientPresent func() bool
	// Quit has the client go away; nil: it is not one that does.
	Quit func()
	// These may be nil. taken is told that the call takes a request, and heard what its member
	// answers, also when the call is over. made sees an answer as the call hands it over, and sent
	// when its last piece has left.
	onRequest        func()
	onResult         func(call.Need, call.Result)
	onDecided        func(*call.Outcome, error)
	onResponse, Sent func(proto.Message)
	Finished         func(error)

	inbox [][]byte
	// sendClosed: no more requests come. left: the member knows that the client has gone.
	started, sendClosed, cancelled, finished bool
	// scheduled: it is to run. aside: it does so aside.
	scheduled, offloaded bool
	// waiting: it has said what it waits for or works at, and not yet that this is over.
	waiting bool
	// pendingWaits is how many things it has asked that its member has not answered.
	pendingWaits int
	// The response that is being sent moves from unread to encoded, and is then decoded into out.
	unread  frontend.Message
	encoded *bytes.Buffer
	decoded proto.Message
	sending bool
	// The client reads nothing until stalled. alarm is when the call is woken for that.
	stalledUntil, wakeAt time.Duration
	// stalledAt is since when Push has found the client stalled, or 0.
	stalledAt port.Instant
	blocking  blockingStall
	// stepsUntilQuit is after how many more steps the client goes away; 0: it does not.
	stepsUntilQuit int
}

var _ serve.Link = (*Link)(nil)

// Link makes a call of a client's ready, at a member that lives.
func (c *Connection) Link(process *cluster.Process, path string, caller call.Caller) *Link {
	rt := stateOf(process).runtime
	rt.callCount++
	c.Run.Counts.Called.Add(path, 1)
	if n := c.Run.Setup.Rough.Copying; n > 0 && c.ID%n == 0 {
		caller.Copies = 3
	}
	caller.Retries = c.Retries
	l := &Link{runtime: rt, conn: c, method: frontend.Lookup(path), caller: caller, seq: rt.callCount}
	l.clientPresent = func() bool { return !l.cancelled }
	if c.StallsFor > 0 {
		l.StallFor(rt.rng.Duration(0, c.StallsFor))
	}
	if rt.perturbsCalls() && rt.rng.Permille(max(c.Run.Setup.Rough.Quits, c.Quits)) {
		l.stepsUntilQuit = 1 + rt.rng.Intn(2<<rt.rng.Intn(5))
	}
	return l
}

// Ask hands over the client's only request, or its last ones.
func (l *Link) Ask(requests ...proto.Message) {
	l.sendClosed = true
	l.deliver(requests...)
}

// deliver hands over requests. The first one begins the call.
func (l *Link) deliver(requests ...proto.Message) {
	for _, r := range requests {
		if l.wire != nil {
			l.inbox = append(l.inbox, l.wire.lastRequest)
		} else {
			l.inbox = append(l.inbox, encode(r))
		}
	}
	if l.started {
		l.wake()
		return
	}
	rt := l.runtime
	l.started, rt.links[&l.front.Call] = true, l
	if l.method.Endless {
		rt.recordHealth()
	}
	rt.api.Open(&l.front, l, linkStream{Link: l}, l.method, l.caller)
	rt.run(l, func() { rt.api.Begin([]*serve.Call{&l.front.Call}, nil) })
}

// wake does nothing where there is no call, or no member any more.
func (l *Link) wake() {
	if l != nil && l.runtime.alive() {
		l.front.Call.Wake()
	}
}

// cancel tells the call, if there is one, that its client has gone.
func (l *Link) cancel() {
	if l != nil {
		l.cancelled = true
		l.wake()
	}
}

// maybeQuit is a moment at which a rough client may go away. That happens more often to a call that has
// a place for long work, or waits for one.
func (l *Link) maybeQuit() {
	if l.Quit == nil || l.cancelled || l.finished || !l.runtime.perturbsCalls() {
		return
	}
	hasPermit, waits := l.front.Call.Place()
	waits = waits || l.front.Call.Memory().Waits
	if l.stepsUntilQuit--; l.stepsUntilQuit == 0 || (hasPermit || waits) && l.runtime.rng.Permille(l.conn.Run.Setup.Rough.Quits/2) {
		l.Quit()
		l.cancel()
	}
}

// yield is step for a moment in the middle of the call's work.
func (l *Link) yield() {
	l.maybeQuit()
	l.runtime.interleave(l)
}

// idle says whether the call has nothing to do that it knows of.
func (l *Link) idle() bool {
	_, waits := l.front.Call.Place()
	return !l.scheduled && !l.sending && !waits && !l.front.Call.Memory().Waits && len(l.inbox) == 0
}

// StallFor has the client read nothing for a while.
func (l *Link) StallFor(d time.Duration) {
	l.stalledUntil = max(l.stalledUntil, l.conn.Run.World.Now()+d)
}

// pollStall says whether the client takes nothing now. Then the call is woken when it does.
func (l *Link) pollStall() bool {
	rt, now := l.runtime, l.conn.Run.World.Now()
	switch {
	case rt.closing:
		return false
	case l.conn.Run.Healed:
		l.stalledUntil = 0
	}
	if l.stalledUntil <= now && rt.perturbsCalls() && rt.rng.Permille(l.conn.Run.Setup.Rough.Stalls) {
		l.StallFor(rt.rng.Duration(0, time.Millisecond<<rt.rng.Intn(9)))
	}
	if l.stalledUntil > max(now, l.wakeAt) {
		l.wakeAt = l.stalledUntil
		rt.process.Seat.Host.Do(l.wakeAt-now, world.Request, l.wake)
	}
	return l.stalledUntil > now || l.wire != nil && l.wire.blocked
}

// Ended implements node.Patience.
func (l *Link) Ended() error {
	switch {
	case l.deadline != nil && l.deadline.Ended() != nil:
		return l.deadline.Ended()
	case l.cancelled:
		return call.ErrClientGone
	}
	return nil
}

// TimeLeft implements call.Timed.
func (l *Link) TimeLeft() time.Duration {
	if timed, ok := l.deadline.(call.Timed); ok {
		return timed.TimeLeft()
	}
	return 0
}

// Receive implements serve.Link.
func (l *Link) Receive(m proto.Message) (bool, error) {
	if received, err := l.front.Receive(m); !received {
		return false, err
	}
	if l.onRequest != nil {
		l.onRequest()
	}
	l.maybeQuit()
	return true, nil
}

// Ready implements serve.Link.
func (l *Link) Ready(int64) bool { return true }

// Send implements serve.Link.
func (l *Link) Send(response any) error {
	switch a := response.(type) {
	case call.RangeAnswer:
		l.checkReserved(a.Result.Size())
	case *call.Chunk:
		if a.Result != nil {
			l.checkReserved(a.Result.Size())
		}
	}
	err := l.front.Send(response)
	for err == nil && l.decoded == nil {
		err = l.readSome()
	}
	if err == nil && l.onResponse != nil {
		l.onResponse(l.decoded)
	}
	return err
}

// Tell implements serve.Link. The events of a large response are read as it is pushed.
func (l *Link) Tell(out []watch.Response) (int, error) {
	l.checkReserved(len(out[0].Events))
	return l.front.Tell(out[:1])
}

// readSome takes a piece of the response, and decodes that once it is whole.
func (l *Link) readSome() error {
	if err := l.unread.WriteSome(l.encoded); err != nil || l.unread.Left() > 0 {
		return err
	}
	l.unread.Free()
	l.decoded = responseTypes[l.method.Index].New().Interface()
	if err := proto.Unmarshal(l.encoded.Bytes(), l.decoded); err != nil {
		l.runtime.fail(l, invariantResponseOrder, "its response cannot be decoded: %v", err)
	}
	return nil
}

// Push implements serve.Link.
func (l *Link) Push() (port.Progress, error) {
	progress, err := l.push()
	if progress != port.Stalled {
		l.stalledAt = 0
	} else if l.stalledAt == 0 {
		l.stalledAt = l.runtime.Now()
	}
	return progress, err
}

func (l *Link) push() (port.Progress, error) {
	if l.finished || !l.sending {
		l.runtime.fail(l, invariantResponseOrder, "it pushes, and has no answer. It is finished: %v", l.finished)
	}
	if l.yield(); l.pollStall() {
		return port.Stalled, nil
	}
	if l.unread.Left() > 0 {
		if err := l.readSome(); l.decoded == nil {
			return port.Moving, err
		}
	}
	if l.decoded != nil && l.runtime.perturbsCalls() && l.runtime.rng.Permille(300) {
		return port.Moving, nil
	}
	if m := l.decoded; m != nil && l.Sent != nil {
		l.Sent(m)
	}
	if l.decoded = nil; l.pollStall() {
		return port.Stalled, nil
	}
	l.sending = false
	return port.Sent, nil
}

// Flush implements serve.Link.
func (l *Link) Flush() { l.yield() }

// Finish implements serve.Link.
func (l *Link) Finish(err error) {
	if l.finished || l.sending && err == nil {
		l.runtime.fail(l, invariantResponseOrder, "it is finished with %v. It was before: %v", err, l.finished)
		return
	}
	l.checkEviction(err)
	l.finished = true
	delete(l.runtime.links, &l.front.Call)
	l.front.Finish(err)
	l.Finished(err)
}

// Soon implements serve.Link.
func (l *Link) Soon(c *serve.Call) { l.runtime.schedule(l.runtime.links[c], false) }

// Awaits implements serve.Link.
func (l *Link) Awaits(need call.Need) {
	needsPermit := need.Effort >= call.Long || need.Kind == call.Work && need.Bytes > 0
	if hasPermit, _ := l.front.Call.Place(); hasPermit != needsPermit || need.Effort > call.Brief && !l.offloaded {
		l.runtime.fail(l, invariantPermits, "it begins work of effort %d. It has a place: %v. It runs aside: %v", need.Effort, hasPermit, l.offloaded)
	}
	l.checkWaitPairing(true)
	l.yield()
}

// Resumed implements serve.Link.
func (l *Link) Resumed(uint64) {
	l.checkWaitPairing(false)
	l.maybeQuit()
}

// checkWaitPairing holds a call to what a door that traces it relies on.
func (l *Link) checkWaitPairing(waiting bool) {
	if l.waiting == waiting {
		l.runtime.fail(l, "each wait of a call begins once, and ends once", "one begins (%v), or ends, for the second time", waiting)
	}
	l.waiting = waiting
}

// Decided implements serve.Link.
func (l *Link) Decided(o *call.Outcome, err error) {
	if l.onDecided != nil {
		l.onDecided(o, err)
	}
}

// linkStream is the frontend.ByteStream below a Link. Clients see what they decode from the product's
// bytes, whether or not these cross a connection.
type linkStream struct{ *Link }

func (t linkStream) Receive() (message []byte, received bool, err error) {
	if received = len(t.inbox) > 0; received {
		message, t.inbox = t.inbox[0], t.inbox[1:]
	} else if t.sendClosed {
		err = io.EOF
	}
	return message, received, err
}

func (t linkStream) Send(m frontend.Message) error {
	if t.finished || t.sending {
		t.runtime.fail(t.Link, invariantResponseOrder, "it sends an answer. It is finished: %v", t.finished)
	}
	t.unread, t.encoded, t.sending = m, bytes.NewBuffer(make([]byte, 0, m.Left())), true
	return nil
}

func (t linkStream) TakeMemory() (reserved serve.Reservation) {
	if t.wire != nil && t.wire.stream != nil {
		reserved = t.wire.stream.TakeMemory()
	}
	return reserved
}

// The Link and its owner do the rest themselves.

func (linkStream) Own(frontend.Waker)    {}
func (linkStream) Soon(frontend.Task)    {}
func (linkStream) Finish(*status.Status) {}
func (linkStream) Field(string) string   { return "" }
func (linkStream) Copies() int64         { return 0 }
