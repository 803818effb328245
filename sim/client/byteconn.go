package client

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/rpcclient"
	"github.com/detcd/detcd/sim/world"
)

// byteConn is a connection between some clients and a member. Its bytes come late, and in pieces, but in
// order. It may be lost at any time, with calls under way.
type byteConn struct {
	of     *byteCalls
	number int // which of the connections to the member it is
	to     *cluster.Seat
	chance *prng.Source

	client *rpcclient.Client
	calls  []*byteCall // for which the client waits
	// streams are those that the client has.
	streams []*byteStream
	over    bool // the client knows that the connection is lost
	// When the last bytes arrive that are under way to the member, and to the client.
	up, down time.Duration

	// The member's side. res is the life that has taken the connection; nil: none has yet.
	res      *cluster.Process
	server   *rpc.Conn
	shut     bool // nobody is there who reads what comes
	in       rpc.Batch
	gatherer gatherer
	working  []*byteCall // calls that the member has begun
	serving  []*byteStream
	// leaving is called once the connection has ended, as its member stops; nil: it does not.
	leaving func()
	unread  []byte // what waits until the writer has room
	writing bool   // the writer waits until the client has what was written
	buffer  []byte
	wake    port.Instant // when the connection is to be told the time; 0: never
}

// wireOf finds the connection that a client's calls to a member take, or makes one.
func (s *byteCalls) wireOf(c *Connection, to *cluster.Seat) *byteConn {
	w := s.findWire(c, to)
	if s.run.Calm.On {
		w.client.SetWindow(calmWindow)
	}
	return w
}

// calmWindow is that of clients in a calm time. With a tiny one an answer takes longer than is owed.
const calmWindow = 1 << 16

// WidenWindows is for the beginning of a calm time.
func (r *Clients) WidenWindows() {
	if r.bytes == nil {
		return
	}
	for _, w := range r.bytes.wires {
		w.client.SetWindow(calmWindow)
		w.sendUp()
	}
}

func (s *byteCalls) findWire(c *Connection, to *cluster.Seat) *byteConn {
	r := s.run
	number := c.ID % r.Setup.Posts.Lines
	for _, w := range slices.Clone(s.wires) {
		if w.to != to || w.number != number || w.client.Closes() {
			continue
		}
		if r.Healed && w.res != nil && w.res != w.to.Process && w.leaving == nil {
			w.lose() // a client's own pings have found that out
			continue
		}
		return w
	}
	config := r.Setup.Posts.Client
	config.LeaveOpen = config.EndApart && s.made%2 == 1
	w := &byteConn{of: s, number: number, to: to, chance: r.World.Stream("wire " + strconv.Itoa(s.made)), client: rpcclient.New(config)}
	s.made++
	s.wires = append(s.wires, w)
	return w
}

// send sends a call.
func (w *byteConn) send(p *byteCall) {
	p.wire, p.stream = w, w.client.Call(p.method.Path, p.fields(), p.sent)
	w.calls = append(w.calls, p)
	w.sendUp()
	if p.LostThere {
		w.breakSoon()
	}
}

// breakSoon loses the connection in a moment.
func (w *byteConn) breakSoon() {
	w.of.run.World.After(w.chance.Duration(0, 3*w.of.run.Setup.Fair.DelayMost), world.Client, w.lose)
}

// lose ends the connection for its clients. They don't know what comes of their calls.
func (w *byteConn) lose() { w.end(Reply{Lost: true}) }

func (w *byteConn) end(p Reply) {
	if w.over {
		return
	}
	w.over = true
	w.of.wires = slices.DeleteFunc(w.of.wires, func(o *byteConn) bool { return o == w })
	calls := w.calls
	w.calls = nil
	for _, c := range calls {
		if p.Lost {
			w.of.run.Counts.PostsLost++
		}
		c.End(p)
	}
	for _, b := range slices.Clone(w.streams) {
		b.lose()
	}
	if left := w.leaving; left != nil {
		w.leaving = nil
		left()
	} else if w.res != nil && w.res == w.to.Process {
		w.to.Host.Do(w.chance.Duration(0, time.Second), world.Request, w.abandoned)
	}
}

// abandoned is called in a turn when the member finds that the connection is lost.
func (w *byteConn) abandoned() {
	for _, p := range slices.Clone(w.working) {
		p.abandoned()
	}
	for _, b := range slices.Clone(w.serving) {
		b.abandoned()
	}
	w.gatherer.close()
}

func (w *byteConn) dropStream(b *byteStream) {
	w.streams = slices.DeleteFunc(w.streams, func(o *byteStream) bool { return o == b })
}

func (w *byteConn) stopServing(b *byteStream) {
	w.serving = slices.DeleteFunc(w.serving, func(o *byteStream) bool { return o == b })
}

func (w *byteConn) forget(p *byteCall) {
	w.calls = slices.DeleteFunc(w.calls, func(o *byteCall) bool { return o == p })
}

func (w *byteConn) worked(p *byteCall) {
	w.working = slices.DeleteFunc(w.working, func(o *byteCall) bool { return o == p })
}

// travel hands on bytes in pieces, each at its time. What is on its way arrives after last.
func (w *byteConn) travel(b []byte, last *time.Duration, each func(after time.Duration, piece []byte, end bool)) {
	r := w.of.run
	for len(b) > 0 {
		n := len(b)
		if w.chance.Permille(r.Setup.Posts.Cut) {
			n = 1 + w.chance.Intn(n)
		}
		*last = max(*last, r.World.Now()+w.chance.Duration(r.Setup.Fair.DelayLeast, r.Setup.Fair.DelayMost))
		each(*last-r.World.Now(), b[:n:n], n == len(b))
		b = b[n:]
	}
}

// sendUp sends what the client has to say.
func (w *byteConn) sendUp() {
	w.travel(w.client.Output(), &w.up, func(after time.Duration, piece []byte, _ bool) {
		arrive := func() { w.arrive(piece) }
		w.to.Host.Visit(after, world.Request, arrive, func() {
			if w.leaving != nil {
				arrive()
				return
			}
			w.refuse()
		})
	})
}

// refuse is called where there is no member, or another life of it than the one that has taken the
// connection. The client is told. If no life has taken it, no call has had an effect.
func (w *byteConn) refuse() {
	if w.shut {
		return
	}
	w.shut = true
	p := Reply{Refused: w.res == nil, Lost: w.res != nil}
	w.of.run.World.After(w.chance.Duration(w.of.run.Setup.Fair.DelayLeast, w.of.run.Setup.Fair.DelayMost), world.Answer, func() { w.end(p) })
}

// arrive takes bytes to the member, in a turn.
func (w *byteConn) arrive(b []byte) {
	switch {
	case w.over || w.shut:
		return
	case w.leaving != nil: // the process is still there
	case w.to.Process == nil, w.res == nil && !IsOpen(w.to), w.res != nil && w.res != w.to.Process:
		w.refuse()
		return
	case w.res == nil:
		config := w.of.server
		if b := &lifeOf(w.to.Process).carrier.budget; b.Budget != nil {
			w.gatherer = gatherer{wire: w, budget: b, held: map[*rpc.Request]*serve.Reservation{}}
			config.Gatherer = &w.gatherer
		}
		w.res, w.server = w.to.Process, rpc.New(w.to.Host.Clock().Now(), config)
	}
	if len(w.unread) > 0 || w.server.Full() {
		w.unread = append(w.unread, b...)
		return
	}
	w.read(b)
}

// read has the member's side take in bytes, and the time.
func (w *byteConn) read(b []byte) {
	w.server.Receive(w.to.Host.Clock().Now(), b, &w.in)
	for i := range w.in.Events {
		w.take(&w.in.Events[i])
	}
	clear(b) // nothing may be kept of it
	w.wakeWriters()
	w.flush()
	w.setAlarm()
}

// take has the member deal with what has come, in a turn.
func (w *byteConn) take(e *rpc.Event) {
	switch {
	case e.Kind == rpc.Gone && errors.Is(w.server.Err(), http2.ErrShutdown):
		return
	case e.Kind == rpc.Call, e.Kind == rpc.Opened:
		w.gatherer.Forget(e.Request) // the call reserves for itself
		w.of.begin(w, e)
		return
	case e.Kind == rpc.Gone:
	case e.Request.ID == 0: // the member has ended it since these bytes were read
		return
	case e.Kind == rpc.Message:
		e.Request.Owner.(*byteStream).hears(e)
		return
	case e.Kind == rpc.Closed:
		e.Request.Owner.(*byteStream).closes()
		return
	case e.Kind == rpc.Aborted, e.Kind == rpc.Late:
		if owner, ok := e.Request.Owner.(interface{ abandoned() }); ok {
			owner.abandoned()
		}
		return
	}
	w.fail("an event of kind %d came of what a client has sent: %v", e.Kind, w.server.Err())
}

// wakeWriters has streams go on that have waited for room.
func (w *byteConn) wakeWriters() {
	for _, name := range slices.Clone(w.server.Writable()) {
		if at := slices.IndexFunc(w.serving, func(b *byteStream) bool { return b.request.Stream == name }); at >= 0 {
			w.serving[at].goOn()
		}
	}
}

func (w *byteConn) fail(format string, args ...any) {
	w.of.run.Fail(&cluster.Failure{Promise: promiseBytes, Story: "connection to " + w.to.Name + ": " + fmt.Sprintf(format, args...)})
}

// setAlarm has the member's side told the time when it wants to be.
func (w *byteConn) setAlarm() {
	at := w.server.Wake()
	if w.wake != 0 && w.wake <= at {
		return
	}
	w.wake = at
	clock := w.to.Host.Clock()
	ring := func() {
		if w.wake == at && !w.over && !w.shut {
			w.wake = 0
			w.read(nil)
		}
	}
	if w.leaving != nil { // the member has no timers any more
		w.of.run.World.After(at.Sub(clock.Now()), world.Answer, ring)
		return
	}
	clock.After(at.Sub(clock.Now()), ring)
}

// flush sends what the member has to say, as soon as the client has what was sent before.
func (w *byteConn) flush() {
	if w.over || w.writing {
		return
	}
	if w.server.Pending() == 0 {
		if w.server.Err() != nil {
			w.bye()
		}
		return
	}
	out := w.server.Output(w.buffer)
	w.buffer, w.writing = nil, true
	w.travel(out, &w.down, func(after time.Duration, piece []byte, end bool) {
		w.of.run.World.After(after, world.Answer, func() {
			if w.over {
				return
			}
			w.deliver(piece)
			if end {
				w.buffer, w.writing = out[:0], false
				w.goOn()
			}
		})
	})
}

// deliver takes bytes to the client.
func (w *byteConn) deliver(b []byte) {
	answers, err := w.client.Receive(b)
	if err != nil {
		w.fail("its client finds that the protocol is broken: %v", err)
		return
	}
	w.sendUp()
	for _, a := range answers {
		if at := slices.IndexFunc(w.streams, func(b *byteStream) bool { return b.id == a.Stream }); at >= 0 {
			w.streams[at].takes(a)
			continue
		}
		at := slices.IndexFunc(w.calls, func(p *byteCall) bool { return p.stream == a.Stream })
		if at < 0 {
			continue // the connection was lost as the client took another answer
		}
		p := w.calls[at]
		w.forget(p)
		p.isAnswered(a)
	}
}

// goOn has the member's side go on that has waited for its writer.
func (w *byteConn) goOn() {
	if w.leaving == nil && w.res != w.to.Process {
		return
	}
	w.flush()
	read := func() {
		b := w.unread
		w.unread = nil
		w.read(b)
	}
	switch {
	case w.over || w.server.Full() || len(w.unread) == 0 && !w.waits():
	case w.leaving != nil:
		read()
	default:
		w.to.Host.Do(0, world.Request, read)
	}
}

// waits says whether a stream waits for the writer, or for the client's windows.
func (w *byteConn) waits() bool {
	return slices.ContainsFunc(w.serving, func(b *byteStream) bool { return b.full })
}

// leave ends the connections of a member that has stopped, as its process does before it ends: whoever
// has asked is answered. Then it goes on.
func (s *byteCalls) leave(res *cluster.Process, then func()) {
	left := 1
	ended := func() {
		if left--; left == 0 {
			then()
		}
	}
	if s != nil {
		for _, w := range slices.Clone(s.wires) {
			if w.res == res && !w.shut {
				left++
				w.leave(ended)
			}
		}
	}
	ended()
}

// begins is called when a member is started again: the process before it has ended by then, whoever it
// was waiting for.
func (s *byteCalls) begins(at *cluster.Seat) {
	if s == nil {
		return
	}
	for _, w := range slices.Clone(s.wires) {
		if w.to == at && w.leaving != nil {
			w.lose()
		}
	}
}

// leavesWithin is how long a process waits for its clients as it ends. Those that wait for others are
// cut off then.
const leavesWithin = 3 * time.Second

func (w *byteConn) leave(ended func()) {
	w.leaving, w.wake = ended, 0
	for _, b := range slices.Clone(w.serving) {
		b.cutShort(rpctypes.ErrGRPCStopped)
	}
	w.server.Shutdown(w.to.Host.Clock().Now())
	w.flush()
	w.setAlarm()
	w.of.run.World.After(leavesWithin, world.Client, w.lose)
}

// bye ends a connection that its member has ended in good order: nobody waits for anything any more.
func (w *byteConn) bye() {
	w.of.run.Counts.Goodbyes++
	if n := len(w.calls); n > 0 {
		w.calls[0].fail("its connection has ended in good order, and %d calls have no answer", n)
	}
	w.lose()
}

// takes bounds the time that answers are under way which the member has given, where it is well. All
// that clients wait for on the connection may take turns, and the windows may be small.
func (w *byteConn) takes() time.Duration {
	window, bytes := w.of.run.Setup.Posts.Client.Window, 0
	if window == 0 {
		window = 1 << 14
	}
	for _, p := range w.calls {
		bytes += len(p.message)
	}
	for _, b := range w.streams {
		for _, p := range b.down {
			bytes += len(p.bytes)
		}
	}
	trips := (2 + len(w.calls)) * (10 + 8*bytes/window)
	return time.Second/2 + time.Duration(trips)*w.of.run.Setup.Fair.DelayMost
}

const (
	// restWithin is how long calls may take to end that are under way when a calm time is over.
	restWithin = 20 * time.Second
	firstRoom  = 1<<16 - 1 // of each connection, by the protocol
)

// RestConnections waits until nobody waits for an answer. Then no connection has anything left of a call,
// and both sides agree on the windows to the byte.
func (r *Clients) RestConnections() {
	s := r.bytes
	if s == nil {
		return
	}
	var wrong string
	if !s.run.Advance(s.run.World.Now()+restWithin, func() bool { wrong = s.restless(); return wrong == "" }) && wrong != "" {
		s.run.Fail(&cluster.Failure{Promise: "when all is calm, nothing is left of a call on its connection", Story: wrong})
	}
}

// restless says what is left on a connection.
func (s *byteCalls) restless() string {
	for _, w := range s.wires {
		if w.res == nil || w.res != w.to.Process {
			continue
		}
		waits := 0 // for other clients, with all right
		for _, p := range w.working {
			if p.forOthers {
				waits++
			}
		}
		open, room := w.server.Open()-waits-len(w.serving), w.client.Room()
		if len(w.calls) > waits || open > 0 || w.writing || w.server.Pending() > 0 || room < max(w.of.server.ConnWindow, firstRoom)/2 {
			return fmt.Sprintf("a connection to %s: clients wait for %d answers, %d requests are open, %d bytes wait for the writer, and clients may send %d bytes",
				w.to.Name, len(w.calls)-waits, open, w.server.Pending(), room)
		}
		if in, held, out := w.server.Windows(); in != room || held != 0 || out != w.client.Left() {
			return fmt.Sprintf("a connection to %s: it takes %d bytes, has not consumed %d, and may send %d. Its clients count %d, 0 and %d",
				w.to.Name, in, held, out, room, w.client.Left())
		}
	}
	return ""
}
