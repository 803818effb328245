package client

import (
	"bytes"
	"errors"
	"io"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/call"
	codec "github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// Link is the server side of a call: a frontend.CallTransport with checks, and a client that may
// stall or cancel. Its owner sets the callbacks, and then delivers the first request. All methods
// run in turns.
type Link struct {
	front   codec.CallTransport
	runtime *callRuntime
	conn    *Connection
	method  *codec.Method
	caller  call.Caller
	seq     int
	watches *watchStream // nil except for watch streams
	lock    *lockWait    // nil except for Lock and Campaign
	wire    *http2Stream // applies flow control; nil without HTTP/2

	// deadline, if not nil, may expire before the member learns that the client has gone.
	deadline *Call
	// clientPresent reports whether the client still wants the call.
	clientPresent func() bool
	// Quit makes the client cancel the call. It is nil if the client never does.
	Quit func()
	// Callbacks; only Finished is required. onResult gets the member's result of each wait, even
	// after the call has finished. onResponse gets a response when the call produces it, and Sent
	// when its last piece has left.
	onRequest        func()
	onResult         func(call.Need, call.Result)
	onDecided        func(*call.Outcome, error)
	onResponse, Sent func(proto.Message)
	Finished         func(error)

	inbox [][]byte
	// sendClosed means that no more requests follow, and cancelled that the member knows the client
	// has gone.
	started, sendClosed, cancelled, finished bool
	// offloaded is set if the call was scheduled through serve.Host.Aside.
	scheduled, offloaded bool
	// waiting is set between Awaits and Resumed.
	waiting bool
	// traced is set if the latest wait is a proposal with a trace ID.
	traced bool
	// pendingWaits counts the call's waits that the member has not answered.
	pendingWaits int
	// The response being sent moves from unread to encoded, and is then decoded.
	unread  codec.Message
	encoded *bytes.Buffer
	decoded proto.Message
	sending bool
	// The client reads nothing until stalledUntil. The call's wakeup is scheduled for wakeAt.
	stalledUntil, wakeAt time.Duration
	// stalledAt is since when Push has found the client stalled, or 0.
	stalledAt port.Instant
	// dropped is set if the member has dropped the response of an applied write.
	dropped  bool
	blocking blockingStall
	// stepsUntilQuit counts down to the client's cancellation; 0: never.
	stepsUntilQuit int
}

var _ serve.Transport = (*Link)(nil)

// Link creates the server side of a call, in a running process.
func (c *Connection) Link(process *cluster.Process, path string, caller call.Caller) *Link {
	rt := stateOf(process).runtime
	rt.callCount++
	c.Run.Counts.Called.Add(path, 1)
	if n := c.Run.Setup.Rough.Copying; n > 0 && c.ID%n == 0 {
		caller.Copies = 3
	}
	caller.Retries = c.Retries
	l := &Link{runtime: rt, conn: c, method: codec.Lookup(path), caller: caller, seq: rt.callCount}
	l.clientPresent = func() bool { return !l.cancelled }
	if c.StallsFor > 0 {
		l.StallFor(rt.rng.Duration(0, c.StallsFor))
	}
	if rt.perturbsCalls() && rt.rng.Permille(max(c.Run.Setup.Rough.Quits, c.Quits)) {
		l.stepsUntilQuit = 1 + rt.rng.Intn(2<<rt.rng.Intn(5))
	}
	return l
}

// Ask delivers the client's last requests, and half-closes the call.
func (l *Link) Ask(requests ...proto.Message) {
	l.sendClosed = true
	l.deliver(requests...)
}

// deliver queues requests. The first one starts the call.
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
	if l.method.LongLived {
		rt.recordHealth()
	}
	rt.api.Open(&l.front, l, linkStream{Link: l}, l.method, l.caller)
	rt.run(l, func() { rt.api.Begin([]*serve.Call{&l.front.Call}, nil) })
}

// wake wakes the call, unless l is nil or its process has exited.
func (l *Link) wake() {
	if l != nil && l.runtime.alive() {
		l.front.Call.Wake()
	}
}

// cancel notifies the call, if any, that its client has gone.
func (l *Link) cancel() {
	if l != nil {
		l.cancelled = true
		l.wake()
	}
}

// maybeQuit is a point at which the client may cancel. That is more likely while the call holds or
// awaits a permit, or awaits memory.
func (l *Link) maybeQuit() {
	if l.Quit == nil || l.cancelled || l.finished || !l.runtime.perturbsCalls() {
		return
	}
	hasPermit, waits := l.front.Call.HoldsPermit()
	waits = waits || l.front.Call.Memory().Waits
	l.stepsUntilQuit--
	if l.stepsUntilQuit == 0 || (hasPermit || waits) && l.runtime.rng.Permille(l.conn.Run.Setup.Rough.Quits/2) {
		l.Quit()
		l.cancel()
	}
}

// yield is a point in the call's work at which the client may cancel and other calls may run.
func (l *Link) yield() {
	l.maybeQuit()
	l.runtime.interleave(l)
}

// idle reports whether the call has no pending work.
func (l *Link) idle() bool {
	_, waits := l.front.Call.HoldsPermit()
	return !l.scheduled && !l.sending && !waits && !l.front.Call.Memory().Waits && len(l.inbox) == 0
}

// StallFor stops the client from reading for d.
func (l *Link) StallFor(d time.Duration) {
	l.stalledUntil = max(l.stalledUntil, l.conn.Run.World.Now()+d)
}

// pollStall reports whether the client is not reading, and may start a random stall. It schedules a
// wakeup for the stall's end.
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
		rt.process.Replica.Host.Do(l.wakeAt-now, world.Request, l.wake)
	}
	return l.stalledUntil > now || l.wire != nil && l.wire.blocked
}

// Ended implements core.Cancellation.
func (l *Link) Ended() error {
	switch {
	case l.deadline != nil && l.deadline.Ended() != nil:
		return l.deadline.Ended()
	case l.cancelled:
		return call.ErrClientGone
	}
	return nil
}

// TimeLeft implements serve.Transport.
func (l *Link) TimeLeft() time.Duration {
	if l.deadline != nil {
		return l.deadline.TimeLeft()
	}
	return 0
}

// Authenticated implements serve.Transport.
func (l *Link) Authenticated(user string) { l.front.Authenticated(user) }

// Receive implements serve.Transport.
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

// Send implements serve.Transport.
func (l *Link) Send(response any) error {
	switch resp := response.(type) {
	case call.RangeResponse:
		l.checkReserved(resp.Result.Size())
	case *call.Chunk:
		if resp.Result != nil {
			l.checkReserved(resp.Result.Size())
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

// SendWatchResponses implements serve.Transport. The events of a large response are read as it is
// pushed.
func (l *Link) SendWatchResponses(out []watch.Response) (int, error) {
	l.checkReserved(out[0].EventBytes())
	return l.front.SendWatchResponses(out[:1])
}

// readSome reads a piece of the response, and decodes the response once it is complete.
func (l *Link) readSome() error {
	whole := l.unread.Data()
	if err := l.unread.WriteSome(l.encoded); err != nil || l.unread.Remaining() > 0 {
		return err
	}
	defer l.unread.Free()
	l.decoded = responseTypes[l.method.Index].New().Interface()
	if err := proto.Unmarshal(l.encoded.Bytes(), l.decoded); err != nil {
		l.runtime.fail(l, invariantResponseOrder, "its response cannot be decoded: %v", err)
	}
	if whole != nil && l.caller.Copies > 0 && l.watches != nil { // as the JSON gateway decodes it
		m := l.decoded.ProtoReflect().New().Interface()
		if err := codec.DecodeResponse(whole, m); err != nil || !proto.Equal(m, l.decoded) {
			l.runtime.fail(l, invariantGateway, "it decodes %v, not %v: %v", m, l.decoded, err)
		}
	}
	return nil
}

// Push implements serve.Transport.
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
		l.runtime.fail(l, invariantResponseOrder, "Push without a response (finished: %v)", l.finished)
	}
	l.yield()
	if l.pollStall() {
		return port.Stalled, nil
	}
	if l.unread.Remaining() > 0 {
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
	l.decoded = nil
	if l.pollStall() {
		return port.Stalled, nil
	}
	l.sending = false
	return port.Sent, nil
}

// Flush implements serve.Transport.
func (l *Link) Flush() { l.yield() }

// Finish implements serve.Transport.
func (l *Link) Finish(err error) {
	if l.finished || l.sending && err == nil {
		l.runtime.fail(l, invariantResponseOrder, "unexpected Finish with %v (already finished: %v)", err, l.finished)
		return
	}
	l.dropped = errors.Is(err, serve.ErrResponseDropped)
	l.checkEviction(err)
	l.checkDrain(err)
	l.finished = true
	delete(l.runtime.links, &l.front.Call)
	l.front.Finish(err)
	if l.dropped {
		err = rpctypes.ErrGRPCTimeout // after a truncated response, the outcome is unknown
	}
	l.Finished(err)
}

// Schedule implements serve.Transport.
func (l *Link) Schedule(c *serve.Call) { l.runtime.schedule(l.runtime.links[c], false) }

// Awaits implements serve.Transport.
func (l *Link) Awaits(need call.Need) {
	needsPermit := need.Effort >= call.Long || need.Kind == call.Work && need.Bytes > 0
	if hasPermit, _ := l.front.Call.HoldsPermit(); hasPermit != needsPermit || need.Effort > call.Inline && !l.offloaded {
		l.runtime.fail(l, invariantPermits, "it starts work of effort %d (permit: %v, offloaded: %v)", need.Effort, hasPermit, l.offloaded)
	}
	l.checkWaitPairing(true)
	l.traced = l.conn.Run.traces.sample(need)
	l.yield()
}

// Resumed implements serve.Transport.
func (l *Link) Resumed(entry uint64) {
	l.checkTrace(entry)
	l.checkWaitPairing(false)
	l.maybeQuit()
}

// checkWaitPairing checks that Awaits and Resumed alternate, as tracing relies on that.
func (l *Link) checkWaitPairing(waiting bool) {
	if l.waiting == waiting {
		l.runtime.fail(l, "each wait of a call begins once, and ends once", "a wait begins (%v) or ends twice", waiting)
	}
	l.waiting = waiting
}

// Decided implements serve.Transport.
func (l *Link) Decided(o *call.Outcome, err error) {
	if l.onDecided != nil {
		l.onDecided(o, err)
	}
}

// linkStream is the frontend.ByteStream below a Link. Clients decode production's bytes, whether or
// not these cross a connection.
type linkStream struct{ *Link }

func (s linkStream) Receive() (message []byte, received bool, err error) {
	if received = len(s.inbox) > 0; received {
		message = s.inbox[0]
		s.inbox = s.inbox[1:]
	} else if s.sendClosed {
		err = io.EOF
	}
	return message, received, err
}

func (s linkStream) Send(m codec.Message) error {
	if s.finished || s.sending {
		s.runtime.fail(s.Link, invariantResponseOrder, "unexpected Send (finished: %v)", s.finished)
	}
	s.unread, s.encoded, s.sending = m, bytes.NewBuffer(make([]byte, 0, m.Remaining())), true
	return nil
}

func (s linkStream) TakeMemory() (reserved serve.Reservation) {
	if s.wire != nil && s.wire.stream != nil {
		reserved = s.wire.stream.TakeMemory()
	}
	return reserved
}

// Disconnect leaves the connection open: the client of a Link changes its endpoint by itself.
func (linkStream) Disconnect(_, _ bool) (reconnects bool) { return false }

// The Link and its owner do the rest themselves.

func (linkStream) Own(codec.Waker)       {}
func (linkStream) Schedule(codec.Task)   {}
func (linkStream) Finish(*status.Status) {}
func (linkStream) Field(string) string   { return "" }
func (linkStream) Copies() int64         { return 0 }
