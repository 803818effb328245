package client

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node/frontend"
	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/rpc"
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
	// streams are those that the client has.
	streams []*byteStream
	over    bool // the client knows that the connection is lost
	// When the last bytes arrive that are under way to the member, and to the client.
	up, down time.Duration

	// The member's side. res is the life that has taken the connection; nil: none has yet.
	res     *cluster.Process
	front   *frontend.Conn
	server  *rpc.Conn // front.RPC
	shut    bool      // nobody is there who reads what comes
	in      frontend.Batch
	tasks   []frontend.Task
	reading bool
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

// calmByteTime is how long the socket of such a time takes to accept a byte.
const calmByteTime = time.Microsecond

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
	for _, b := range slices.Clone(w.streams) {
		if p.Lost && b.call != nil {
			w.of.run.Counts.PostsLost++
		}
		b.lose(p)
	}
	if left := w.leaving; left != nil {
		w.leaving = nil
		left()
	} else if w.res != nil && w.res == w.to.Process {
		w.to.Host.Do(w.chance.Duration(0, time.Second), world.Request, w.front.Close)
	}
}

func (w *byteConn) dropStream(b *byteStream) {
	w.streams = slices.DeleteFunc(w.streams, func(o *byteStream) bool { return o == b })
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
		k := lifeOf(w.to.Process).carrier
		w.front = frontend.NewConn(w, frontend.ConnConfig{
			Config: w.of.server, Budget: k.budget.Budget, Client: strconv.Itoa(w.number)})
		w.res, w.server, k.conns = w.to.Process, w.front.RPC, append(k.conns, w.front)
	}
	if len(w.unread) > 0 || w.server.Full() {
		w.unread = append(w.unread, b...)
		return
	}
	w.read(b)
}

// read has the member's side take in bytes, and the time.
func (w *byteConn) read(b []byte) {
	w.reading = true
	lifeOf(w.res).carrier.checkRefusals(func() { w.front.Receive(w.Now(), b, &w.in) })
	if err := w.server.Err(); err != nil && !errors.Is(err, http2.ErrShutdown) {
		w.fail("the member ends it: %v", err)
	}
	for _, s := range w.in.Streams {
		n, _ := strconv.Atoi(s.Field(streamField))
		w.of.streams[n].begins(w, s)
	}
	clear(b) // nothing may be kept of it
	w.runTasks()
	w.setAlarm()
}

// Soon implements frontend.Transport, like the methods below.
func (w *byteConn) Soon(t frontend.Task, _ bool) {
	if w.tasks = append(w.tasks, t); !w.reading {
		w.inTurn(w.runTasks)
	}
}

func (w *byteConn) Now() port.Instant { return w.to.Host.Clock().Now() }
func (*byteConn) Lock()               {}
func (*byteConn) Unlock()             {}

func (w *byteConn) runTasks() {
	for i := 0; i < len(w.tasks); i++ {
		w.tasks[i].Run()
	}
	w.tasks, w.reading = nil, false
	w.Flush()
}

// inTurn calls fn in the process that has the connection. One that is exiting has no more turns.
func (w *byteConn) inTurn(fn func()) {
	if w.leaving != nil {
		w.of.run.World.After(0, world.Answer, fn)
	} else if w.res == w.to.Process {
		w.to.Host.Do(0, world.Request, fn)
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
	if w.server.Err() != nil && at <= w.Now() {
		return // as in production: a closed connection no longer handles its deadlines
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

// Flush sends what the member has to say, as soon as the socket has taken what was sent before.
// Outside calm times, that is only when the client has it.
func (w *byteConn) Flush() {
	if w.over || w.writing {
		return
	}
	if w.server.Pending() == 0 {
		if w.front.Drained(); w.server.Err() != nil {
			w.bye()
		}
		return
	}
	out := w.front.Output(w.buffer)
	w.buffer, w.writing = nil, true
	// With a tiny output, a wait for each delivery would allow only some KB/s.
	buffered := w.of.run.Calm.On && w.of.server.MaxOutput > 0 && w.of.server.MaxOutput < calmWindow/16
	if buffered {
		w.of.run.World.After(time.Duration(len(out))*calmByteTime, world.Answer, func() {
			w.writing = false
			w.goOn()
		})
	}
	w.travel(out, &w.down, func(after time.Duration, piece []byte, end bool) {
		w.of.run.World.After(after, world.Answer, func() {
			if w.over {
				return
			}
			w.deliver(piece)
			if end && !buffered {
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
		}
	}
}

// goOn has the member's side go on that has waited for its writer.
func (w *byteConn) goOn() {
	if w.leaving == nil && w.res != w.to.Process {
		return
	}
	w.Flush()
	if !w.over && !w.server.Full() && len(w.unread) > 0 {
		w.inTurn(func() {
			b := w.unread
			w.unread = nil
			w.read(b)
		})
	}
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
	for _, b := range slices.Clone(w.streams) {
		if !b.method.Unary {
			b.finish(rpctypes.ErrGRPCStopped, func() {})
		}
	}
	w.server.Shutdown(w.to.Host.Clock().Now())
	w.runTasks()
	w.setAlarm()
	w.of.run.World.After(leavesWithin, world.Client, w.lose)
}

// bye ends a connection that its member has ended in good order: nobody waits for anything any more.
func (w *byteConn) bye() {
	w.of.run.Counts.Goodbyes++
	for _, b := range w.streams {
		if b.method.Unary {
			b.fail("its connection has ended in good order, and it has no answer")
		}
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
	for _, b := range w.streams {
		for _, p := range b.down {
			bytes += len(p.bytes)
		}
	}
	trips := (2 + len(w.streams)) * (10 + 8*bytes/window)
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
		open, calls, room := w.server.Open(), 0, w.client.Room()
		for _, b := range w.streams {
			if b.stream != nil && (!b.method.Unary || b.call.forOthers) {
				open-- // it may stay open
			} else if b.method.Unary {
				calls++
			}
		}
		if calls > 0 || open > 0 || w.writing || w.server.Pending() > 0 || room < max(w.of.server.ConnWindow, firstRoom)/2 {
			return fmt.Sprintf("a connection to %s: clients wait for %d answers, %d requests are open, %d bytes wait for the writer, and clients may send %d bytes",
				w.to.Name, calls, open, w.server.Pending(), room)
		}
		if in, held, out := w.server.Windows(); in != room || held != 0 || out != w.client.Left() {
			return fmt.Sprintf("a connection to %s: it takes %d bytes, has not consumed %d, and may send %d. Its clients count %d, 0 and %d",
				w.to.Name, in, held, out, room, w.client.Left())
		}
	}
	return ""
}
