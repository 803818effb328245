package client

import (
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// Link is one call at its member, and the door's side of it. Its owner sets the functions that it
// needs, and then gives it the client's first message. All of it happens in turns.
type Link struct {
	call    serve.Call
	of      *carrier
	conn    *Connection
	method  *serve.Method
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

	inbox []proto.Message
	// saidAll: no more requests come. left: the member knows that the client has gone.
	begun, saidAll, left, over bool
	// due: it is to run. aside: it does so aside.
	due, aside bool
	// awaits: it has said what it waits for or works at, and not yet that this is over.
	awaits bool
	// questions is how many things it has asked that its member has not answered.
	questions int
	// out is the answer that is being sent. It is whole once rest has nothing more to add.
	out     proto.Message
	rest    func() (whole bool, err error)
	sending bool
	// The client reads nothing until stalled. alarm is when the call is woken for that.
	stalled, alarm time.Duration
	// stalledAt is since when Push has found the client stalled, or 0.
	stalledAt    port.Instant
	blocking     blocking
	requestBytes int64
	// quitsIn is after how many more steps the client goes away; 0: it does not.
	quitsIn int
}

var _ serve.Link = (*Link)(nil)

// Link makes a call of a client's ready, at a member that lives.
func (c *Connection) Link(at *cluster.Process, path string, who call.Caller) *Link {
	k := lifeOf(at).carrier
	k.made++
	if n := c.Run.Setup.Rough.Copying; n > 0 && c.ID%n == 0 {
		who.Copies = 3
	}
	l := &Link{of: k, conn: c, method: k.method(path), who: who, number: k.made}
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
	if l.inbox = append(l.inbox, requests...); l.begun {
		l.wake()
		return
	}
	k := l.of
	l.begun, k.links[&l.call] = true, l
	k.calls.Open(&l.call, l.method, l.who, l)
	k.run(l, func() { k.calls.Begin([]*serve.Call{&l.call}, nil) })
}

// wake does nothing where there is no call, or no member any more.
func (l *Link) wake() {
	if l != nil && l.of.lives() {
		l.call.Wake()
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
	has, waits := l.call.Place()
	waits = waits || l.call.Memory().Waits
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
	_, waits := l.call.Place()
	return !l.due && !l.sending && !waits && !l.call.Memory().Waits && len(l.inbox) == 0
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

// Receive implements serve.Link.
func (l *Link) Receive(m proto.Message) (came bool, _ error) {
	if len(l.inbox) == 0 {
		if l.saidAll {
			return false, io.EOF
		}
		return false, nil
	}
	proto.Merge(m, l.inbox[0])
	l.requestBytes = int64(proto.Size(m))
	if l.inbox = l.inbox[1:]; l.taken != nil {
		l.taken()
	}
	l.step()
	return true, nil
}

// Ready implements serve.Link.
func (l *Link) Ready(int64) bool { return true }

// Send implements serve.Link.
func (l *Link) Send(answer any) (err error) {
	if l.over || l.sending {
		l.of.fail(l, promiseLink, "it sends an answer. It is finished: %v", l.over)
	}
	switch a := answer.(type) {
	case call.RangeAnswer:
		l.checkCharged(a.Result.Size())
		if err = a.Result.Unpack(); err != nil {
			return err
		}
		l.out = a.Response()
	case *call.Chunk:
		if a.Result != nil {
			l.checkCharged(a.Result.Size())
		}
		l.out = new(pb.RangeStreamResponse)
		err = proto.Unmarshal(a.Append(nil, l.of.Status()), l.out)
	case *watch.Response:
		l.checkCharged(len(a.Events))
		l.out, l.rest = l.watches.message(a)
	default:
		l.out = answer.(proto.Message)
	}
	if l.sending = true; l.made != nil {
		l.made(l.out)
	}
	return err
}

// Tell implements serve.Link.
func (l *Link) Tell(out []watch.Response) (int, error) { return 1, l.Send(&out[0]) }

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
	if l.rest != nil {
		if whole, err := l.rest(); !whole {
			return port.Moving, err
		}
		l.rest = nil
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
	delete(l.of.links, &l.call)
	l.Finished(err)
}

// Soon implements serve.Link.
func (l *Link) Soon(c *serve.Call) { l.of.schedule(l.of.links[c], false) }

// Awaits implements serve.Link.
func (l *Link) Awaits(need call.Need) {
	needsPlace := need.Effort >= call.Long || need.Kind == call.Work && need.Bytes > 0
	if has, _ := l.call.Place(); has != needsPlace || need.Effort > call.Brief && !l.aside {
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
