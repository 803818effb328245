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
	of      *carrier
	conn    *Connection
	method  *frontend.Method
	who     call.Caller
	number  int
	watches *watchStream // nil: it is no stream of watches
	bytes   *byteStream  // whose windows it has to mind; nil: there are none

	// patience may end before the member is told that the client has left; nil: it does not.
	patience node.Patience
	// wanted says whether the client is still there.
	wanted func() bool
	// Quit has the client go away; nil: it is not one that does.
	Quit func()
	// These may be nil. taken is told that the call takes a request, and heard what its member
	// answers, also when the call is over. made sees an answer as the call hands it over, and sent
	// when its last piece has left.
	taken      func()
	heard      func(call.Need, call.Result)
	decided    func(*call.Outcome, error)
	made, Sent func(proto.Message)
	Finished   func(error)

	inbox [][]byte
	// saidAll: no more requests come. left: the member knows that the client has gone.
	begun, saidAll, left, over bool
	// due: it is to run. aside: it does so aside.
	due, aside bool
	// awaits: it has said what it waits for or works at, and not yet that this is over.
	awaits bool
	// questions is how many things it has asked that its member has not answered.
	questions int
	// The response that is being sent moves from unread to encoded, and is then decoded into out.
	unread  frontend.Message
	encoded *bytes.Buffer
	out     proto.Message
	sending bool
	// The client reads nothing until stalled. alarm is when the call is woken for that.
	stalled, alarm time.Duration
	// stalledAt is since when Push has found the client stalled, or 0.
	stalledAt port.Instant
	blocking  blocking
	// quitsIn is after how many more steps the client goes away; 0: it does not.
	quitsIn int
}

var _ serve.Link = (*Link)(nil)

// Link makes a call of a client's ready, at a member that lives.
func (c *Connection) Link(at *cluster.Process, path string, who call.Caller) *Link {
	k := lifeOf(at).carrier
	k.made++
	c.Run.Counts.Called.Add(path, 1)
	if n := c.Run.Setup.Rough.Copying; n > 0 && c.ID%n == 0 {
		who.Copies = 3
	}
	who.Retries = c.Retries
	l := &Link{of: k, conn: c, method: frontend.Lookup(path), who: who, number: k.made}
	l.wanted = func() bool { return !l.left }
	if c.StallsFor > 0 {
		l.StallFor(k.chance.Duration(0, c.StallsFor))
	}
	if k.rough() && k.chance.Permille(max(c.Run.Setup.Rough.Quits, c.Quits)) {
		l.quitsIn = 1 + k.chance.Intn(2<<k.chance.Intn(5))
	}
	return l
}

// Ask hands over the client's only request, or its last ones.
func (l *Link) Ask(requests ...proto.Message) {
	l.saidAll = true
	l.take(requests...)
}

// take hands over requests. The first one begins the call.
func (l *Link) take(requests ...proto.Message) {
	for _, r := range requests {
		if l.bytes != nil {
			l.inbox = append(l.inbox, l.bytes.received)
		} else {
			l.inbox = append(l.inbox, encode(r))
		}
	}
	if l.begun {
		l.wake()
		return
	}
	k := l.of
	l.begun, k.links[&l.front.Call] = true, l
	if l.method.Endless {
		k.noteHealth()
	}
	k.api.Open(&l.front, l, tap{Link: l}, l.method, l.who)
	k.run(l, func() { k.api.Begin([]*serve.Call{&l.front.Call}, nil) })
}

// wake does nothing where there is no call, or no member any more.
func (l *Link) wake() {
	if l != nil && l.of.lives() {
		l.front.Call.Wake()
	}
}

// leave tells the call, if there is one, that its client has gone.
func (l *Link) leave() {
	if l != nil {
		l.left = true
		l.wake()
	}
}

// step is a moment at which a rough client may go away. That happens more often to a call that has
// a place for long work, or waits for one.
func (l *Link) step() {
	if l.Quit == nil || l.left || l.over || !l.of.rough() {
		return
	}
	has, waits := l.front.Call.Place()
	waits = waits || l.front.Call.Memory().Waits
	if l.quitsIn--; l.quitsIn == 0 || (has || waits) && l.of.chance.Permille(l.conn.Run.Setup.Rough.Quits/2) {
		l.Quit()
		l.leave()
	}
}

// works is step for a moment in the middle of the call's work.
func (l *Link) works() {
	l.step()
	l.of.meanwhile(l)
}

// idle says whether the call has nothing to do that it knows of.
func (l *Link) idle() bool {
	_, waits := l.front.Call.Place()
	return !l.due && !l.sending && !waits && !l.front.Call.Memory().Waits && len(l.inbox) == 0
}

// StallFor has the client read nothing for a while.
func (l *Link) StallFor(d time.Duration) { l.stalled = max(l.stalled, l.conn.Run.World.Now()+d) }

// stalls says whether the client takes nothing now. Then the call is woken when it does.
func (l *Link) stalls() bool {
	k, now := l.of, l.conn.Run.World.Now()
	switch {
	case k.closing:
		return false
	case l.conn.Run.Healed:
		l.stalled = 0
	}
	if l.stalled <= now && k.rough() && k.chance.Permille(l.conn.Run.Setup.Rough.Stalls) {
		l.StallFor(k.chance.Duration(0, time.Millisecond<<k.chance.Intn(9)))
	}
	if l.stalled > max(now, l.alarm) {
		l.alarm = l.stalled
		k.res.Seat.Host.Do(l.alarm-now, world.Request, l.wake)
	}
	return l.stalled > now || l.bytes != nil && l.bytes.full
}

// Ended implements node.Patience.
func (l *Link) Ended() error {
	switch {
	case l.patience != nil && l.patience.Ended() != nil:
		return l.patience.Ended()
	case l.left:
		return call.ErrClientGone
	}
	return nil
}

// TimeLeft implements call.Timed.
func (l *Link) TimeLeft() time.Duration {
	if timed, ok := l.patience.(call.Timed); ok {
		return timed.TimeLeft()
	}
	return 0
}

// Receive implements serve.Link.
func (l *Link) Receive(m proto.Message) (bool, error) {
	if came, err := l.front.Receive(m); !came {
		return false, err
	}
	if l.taken != nil {
		l.taken()
	}
	l.step()
	return true, nil
}

// Ready implements serve.Link.
func (l *Link) Ready(int64) bool { return true }

// Send implements serve.Link.
func (l *Link) Send(answer any) error {
	switch a := answer.(type) {
	case call.RangeAnswer:
		l.checkCharged(a.Result.Size())
	case *call.Chunk:
		if a.Result != nil {
			l.checkCharged(a.Result.Size())
		}
	}
	err := l.front.Send(answer)
	for err == nil && l.out == nil {
		err = l.readSome()
	}
	if err == nil && l.made != nil {
		l.made(l.out)
	}
	return err
}

// Tell implements serve.Link. The events of a large response are read as it is pushed.
func (l *Link) Tell(out []watch.Response) (int, error) {
	l.checkCharged(len(out[0].Events))
	return l.front.Tell(out[:1])
}

// readSome takes a piece of the response, and decodes that once it is whole.
func (l *Link) readSome() error {
	if err := l.unread.WriteSome(l.encoded); err != nil || l.unread.Left() > 0 {
		return err
	}
	l.unread.Free()
	l.out = responseTypes[l.method.Index].New().Interface()
	if err := proto.Unmarshal(l.encoded.Bytes(), l.out); err != nil {
		l.of.fail(l, promiseLink, "its response cannot be decoded: %v", err)
	}
	return nil
}

// Push implements serve.Link.
func (l *Link) Push() (port.Progress, error) {
	progress, err := l.push()
	if progress != port.Stalled {
		l.stalledAt = 0
	} else if l.stalledAt == 0 {
		l.stalledAt = l.of.Now()
	}
	return progress, err
}

func (l *Link) push() (port.Progress, error) {
	if l.over || !l.sending {
		l.of.fail(l, promiseLink, "it pushes, and has no answer. It is finished: %v", l.over)
	}
	if l.works(); l.stalls() {
		return port.Stalled, nil
	}
	if l.unread.Left() > 0 {
		if err := l.readSome(); l.out == nil {
			return port.Moving, err
		}
	}
	if l.out != nil && l.of.rough() && l.of.chance.Permille(300) {
		return port.Moving, nil
	}
	if m := l.out; m != nil && l.Sent != nil {
		l.Sent(m)
	}
	if l.out = nil; l.stalls() {
		return port.Stalled, nil
	}
	l.sending = false
	return port.Sent, nil
}

// Flush implements serve.Link.
func (l *Link) Flush() { l.works() }

// Finish implements serve.Link.
func (l *Link) Finish(err error) {
	if l.over || l.sending && err == nil {
		l.of.fail(l, promiseLink, "it is finished with %v. It was before: %v", err, l.over)
		return
	}
	l.checkEviction(err)
	l.over = true
	delete(l.of.links, &l.front.Call)
	l.front.Finish(err)
	l.Finished(err)
}

// Soon implements serve.Link.
func (l *Link) Soon(c *serve.Call) { l.of.schedule(l.of.links[c], false) }

// Awaits implements serve.Link.
func (l *Link) Awaits(need call.Need) {
	needsPlace := need.Effort >= call.Long || need.Kind == call.Work && need.Bytes > 0
	if has, _ := l.front.Call.Place(); has != needsPlace || need.Effort > call.Brief && !l.aside {
		l.of.fail(l, promisePlaces, "it begins work of effort %d. It has a place: %v. It runs aside: %v", need.Effort, has, l.aside)
	}
	l.noteWait(true)
	l.works()
}

// Resumed implements serve.Link.
func (l *Link) Resumed(uint64) {
	l.noteWait(false)
	l.step()
}

// noteWait holds a call to what a door that traces it relies on.
func (l *Link) noteWait(begins bool) {
	if l.awaits == begins {
		l.of.fail(l, "each wait of a call begins once, and ends once", "one begins (%v), or ends, for the second time", begins)
	}
	l.awaits = begins
}

// Decided implements serve.Link.
func (l *Link) Decided(o *call.Outcome, err error) {
	if l.decided != nil {
		l.decided(o, err)
	}
}

// tap is the frontend.ByteStream below a Link. Clients see what they decode from the product's
// bytes, whether or not these cross a connection.
type tap struct{ *Link }

func (t tap) Receive() (message []byte, came bool, err error) {
	if came = len(t.inbox) > 0; came {
		message, t.inbox = t.inbox[0], t.inbox[1:]
	} else if t.saidAll {
		err = io.EOF
	}
	return message, came, err
}

func (t tap) Send(m frontend.Message) error {
	if t.over || t.sending {
		t.of.fail(t.Link, promiseLink, "it sends an answer. It is finished: %v", t.over)
	}
	t.unread, t.encoded, t.sending = m, bytes.NewBuffer(make([]byte, 0, m.Left())), true
	return nil
}

func (t tap) TakeMemory() (reserved serve.Reservation) {
	if t.bytes != nil && t.bytes.stream != nil {
		reserved = t.bytes.stream.TakeMemory()
	}
	return reserved
}

// The Link and its owner do the rest themselves.

func (tap) Own(frontend.Waker)    {}
func (tap) Soon(frontend.Task)    {}
func (tap) Finish(*status.Status) {}
func (tap) Field(string) string   { return "" }
func (tap) Copies() int64         { return 0 }
