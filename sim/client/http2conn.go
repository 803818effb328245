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

// http2Conn is a connection that several clients share to one member. Its bytes arrive delayed and
// fragmented, but in order. It may break at any time, with calls in flight.
type http2Conn struct {
	transport *http2Transport
	slot      int // index among the connections to the member
	to        *cluster.Seat
	rng       *prng.Source

	client *rpcclient.Client
	// streams are open on the client's side.
	streams      []*http2Stream
	clientClosed bool // the client has seen the connection end
	// Arrival times of the last bytes in flight, in each direction.
	lastToServerAt, lastToClientAt time.Duration

	// The member's side. process is nil until one accepts the connection.
	process *cluster.Process
	front   *frontend.Conn
	server  *rpc.Conn // front.RPC
	refused bool      // no process reads the connection
	batch   frontend.Batch
	tasks   []frontend.Task
	reading bool
	// onDrained is non-nil while the member shuts down, and is called when the connection ends.
	onDrained func()
	unread    []byte // input held back while the output is full
	writing   bool   // a write is in flight
	buffer    []byte
	timerAt   port.Instant // when the server's timer fires; 0: never
}

// connFor returns a client's connection to a member, and dials one if needed.
func (s *http2Transport) connFor(c *Connection, to *cluster.Seat) *http2Conn {
	w := s.findOrDial(c, to)
	if s.run.Calm.On {
		w.client.SetWindow(steadyWindow)
	}
	return w
}

// steadyWindow is the clients' window in the steady state. With a tiny one, responses would miss
// their deadlines.
const steadyWindow = 1 << 16

// steadyByteTime is how long a socket takes to accept a byte in the steady state.
const steadyByteTime = time.Microsecond

// WidenWindows enlarges the clients' flow control windows for the steady state.
func (r *Clients) WidenWindows() {
	if r.transport == nil {
		return
	}
	for _, w := range r.transport.conns {
		w.client.SetWindow(steadyWindow)
		w.flushClient()
	}
}

func (s *http2Transport) findOrDial(c *Connection, to *cluster.Seat) *http2Conn {
	r := s.run
	number := c.ID % r.Setup.Posts.Lines
	for _, w := range slices.Clone(s.conns) {
		if w.to != to || w.slot != number || w.client.Closes() {
			continue
		}
		if r.Healed && w.process != nil && w.process != w.to.Process && w.onDrained == nil {
			w.disconnect() // keepalive pings have detected the restart
			continue
		}
		return w
	}
	config := r.Setup.Posts.Client
	config.LeaveOpen = config.EndApart && s.dialed%2 == 1
	w := &http2Conn{transport: s, slot: number, to: to, rng: r.World.Stream("wire " + strconv.Itoa(s.dialed)), client: rpcclient.New(config)}
	s.dialed++
	s.conns = append(s.conns, w)
	return w
}

// breakSoon breaks the connection after a short delay.
func (w *http2Conn) breakSoon() {
	w.transport.run.World.After(w.rng.Duration(0, 3*w.transport.run.Setup.Fair.DelayMost), world.Client, w.disconnect)
}

// disconnect closes the client's side. Calls in flight have an unknown outcome.
func (w *http2Conn) disconnect() { w.closeWith(Reply{Lost: true}) }

func (w *http2Conn) closeWith(reply Reply) {
	if w.clientClosed {
		return
	}
	w.clientClosed = true
	w.transport.conns = slices.DeleteFunc(w.transport.conns, func(o *http2Conn) bool { return o == w })
	for _, b := range slices.Clone(w.streams) {
		if reply.Lost && b.call != nil {
			w.transport.run.Counts.PostsLost++
		}
		b.closeClient(reply)
	}
	if onDrained := w.onDrained; onDrained != nil {
		w.onDrained = nil
		onDrained()
	} else if w.process != nil && w.process == w.to.Process {
		w.to.Host.Do(w.rng.Duration(0, time.Second), world.Request, w.front.Close)
	}
}

func (w *http2Conn) dropStream(b *http2Stream) {
	w.streams = slices.DeleteFunc(w.streams, func(o *http2Stream) bool { return o == b })
}

// transmit splits b into random pieces, and calls deliver with each one's delay. No piece arrives
// before *last, which it advances.
func (w *http2Conn) transmit(b []byte, last *time.Duration, deliver func(after time.Duration, piece []byte, end bool)) {
	r := w.transport.run
	for len(b) > 0 {
		n := len(b)
		if w.rng.Permille(r.Setup.Posts.Cut) {
			n = 1 + w.rng.Intn(n)
		}
		*last = max(*last, r.World.Now()+w.rng.Duration(r.Setup.Fair.DelayLeast, r.Setup.Fair.DelayMost))
		deliver(*last-r.World.Now(), b[:n:n], n == len(b))
		b = b[n:]
	}
}

// flushClient sends the client's pending output.
func (w *http2Conn) flushClient() {
	w.transmit(w.client.Output(), &w.lastToServerAt, func(after time.Duration, piece []byte, _ bool) {
		deliver := func() { w.deliverToServer(piece) }
		w.to.Host.Visit(after, world.Request, deliver, func() {
			if w.onDrained != nil {
				deliver()
				return
			}
			w.refuse()
		})
	})
}

// refuse closes the connection if the member is down or has restarted. If no process ever accepted
// it, no call has had an effect.
func (w *http2Conn) refuse() {
	if w.refused {
		return
	}
	w.refused = true
	reply := Reply{Refused: w.process == nil, Lost: w.process != nil}
	w.transport.run.World.After(w.rng.Duration(w.transport.run.Setup.Fair.DelayLeast, w.transport.run.Setup.Fair.DelayMost), world.Answer, func() { w.closeWith(reply) })
}

// deliverToServer passes bytes to the member. It runs in a turn.
func (w *http2Conn) deliverToServer(b []byte) {
	switch {
	case w.clientClosed || w.refused:
		return
	case w.onDrained != nil: // the process is still draining
	case w.to.Process == nil, w.process == nil && !IsOpen(w.to), w.process != nil && w.process != w.to.Process:
		w.refuse()
		return
	case w.process == nil:
		rt := stateOf(w.to.Process).runtime
		w.front = frontend.NewConn(w, frontend.ConnConfig{
			Config: w.transport.serverConfig, Budget: rt.budget.Budget, Client: strconv.Itoa(w.slot)})
		w.process, w.server, rt.conns = w.to.Process, w.front.RPC, append(rt.conns, w.front)
	}
	if len(w.unread) > 0 || w.server.Full() {
		w.unread = append(w.unread, b...)
		return
	}
	w.read(b)
}

// read feeds bytes and the current time to the server.
func (w *http2Conn) read(b []byte) {
	w.reading = true
	stateOf(w.process).runtime.receiveChecked(func() { w.front.Receive(w.Now(), b, &w.batch) })
	if err := w.server.Err(); err != nil && !errors.Is(err, http2.ErrShutdown) {
		w.fail("closed by the member: %v", err)
	}
	for _, s := range w.batch.Streams {
		n, _ := strconv.Atoi(s.Field(streamField))
		w.transport.streams[n].accept(w, s)
	}
	clear(b) // the server must not retain b
	w.runTasks()
	w.armTimer()
}

// Soon implements frontend.Transport, like the methods below.
func (w *http2Conn) Soon(t frontend.Task, _ bool) {
	w.tasks = append(w.tasks, t)
	if !w.reading {
		w.runInTurn(w.runTasks)
	}
}

func (w *http2Conn) Now() port.Instant { return w.to.Host.Clock().Now() }
func (*http2Conn) Lock()               {}
func (*http2Conn) Unlock()             {}

func (w *http2Conn) runTasks() {
	for i := 0; i < len(w.tasks); i++ {
		w.tasks[i].Run()
	}
	w.tasks = nil
	w.reading = false
	w.Flush()
}

// runInTurn schedules fn in the connection's process. An exiting process has no turns, so fn is
// then a plain event.
func (w *http2Conn) runInTurn(fn func()) {
	if w.onDrained != nil {
		w.transport.run.World.After(0, world.Answer, fn)
	} else if w.process == w.to.Process {
		w.to.Host.Do(0, world.Request, fn)
	}
}

func (w *http2Conn) fail(format string, args ...any) {
	w.transport.run.Fail(&cluster.Failure{Promise: invariantDelivery, Story: "connection to " + w.to.Name + ": " + fmt.Sprintf(format, args...)})
}

// armTimer schedules a read for the server's next deadline.
func (w *http2Conn) armTimer() {
	at := w.server.Wake()
	if w.timerAt != 0 && w.timerAt <= at {
		return
	}
	if w.server.Err() != nil && at <= w.Now() {
		return // as in production: a closed connection no longer handles its deadlines
	}
	w.timerAt = at
	clock := w.to.Host.Clock()
	fire := func() {
		if w.timerAt == at && !w.clientClosed && !w.refused {
			w.timerAt = 0
			w.read(nil)
		}
	}
	if w.onDrained != nil { // an exiting member has no timers
		w.transport.run.World.After(at.Sub(clock.Now()), world.Answer, fire)
		return
	}
	clock.After(at.Sub(clock.Now()), fire)
}

// Flush sends the server's output once the previous write has completed. Outside the steady state,
// a write completes only when the client receives it.
func (w *http2Conn) Flush() {
	if w.clientClosed || w.writing {
		return
	}
	if w.server.Pending() == 0 {
		w.front.Drained()
		if w.server.Err() != nil {
			w.finishShutdown()
		}
		return
	}
	out := w.front.Output(w.buffer)
	w.buffer = nil
	w.writing = true
	// With a tiny output buffer, waiting for each delivery would allow only a few KB/s.
	buffered := w.transport.run.Calm.On && w.transport.serverConfig.MaxOutput > 0 && w.transport.serverConfig.MaxOutput < steadyWindow/16
	if buffered {
		w.transport.run.World.After(time.Duration(len(out))*steadyByteTime, world.Answer, func() {
			w.writing = false
			w.resumeServer()
		})
	}
	w.transmit(out, &w.lastToClientAt, func(after time.Duration, piece []byte, end bool) {
		w.transport.run.World.After(after, world.Answer, func() {
			if w.clientClosed {
				return
			}
			w.deliverToClient(piece)
			if end && !buffered {
				w.buffer = out[:0]
				w.writing = false
				w.resumeServer()
			}
		})
	})
}

func (w *http2Conn) deliverToClient(b []byte) {
	answers, err := w.client.Receive(b)
	if err != nil {
		w.fail("the client found a protocol error: %v", err)
		return
	}
	w.flushClient()
	for _, a := range answers {
		if at := slices.IndexFunc(w.streams, func(b *http2Stream) bool { return b.id == a.Stream }); at >= 0 {
			w.streams[at].handleAnswer(a)
		}
	}
}

// resumeServer continues writing and reading after a write completes.
func (w *http2Conn) resumeServer() {
	if w.onDrained == nil && w.process != w.to.Process {
		return
	}
	w.Flush()
	if !w.clientClosed && !w.server.Full() && len(w.unread) > 0 {
		w.runInTurn(func() {
			b := w.unread
			w.unread = nil
			w.read(b)
		})
	}
}

// drain gracefully closes the connections of a stopped member, as its process does before it exits:
// every call gets a response. Then it calls done.
func (s *http2Transport) drain(process *cluster.Process, done func()) {
	remaining := 1
	onDrained := func() {
		remaining--
		if remaining == 0 {
			done()
		}
	}
	if s != nil {
		for _, w := range slices.Clone(s.conns) {
			if w.process == process && !w.refused {
				remaining++
				w.drain(onDrained)
			}
		}
	}
	onDrained()
}

// handleRestart cuts the connections that a member's previous process was still draining.
func (s *http2Transport) handleRestart(seat *cluster.Seat) {
	if s == nil {
		return
	}
	for _, w := range slices.Clone(s.conns) {
		if w.to == seat && w.onDrained != nil {
			w.disconnect()
		}
	}
}

// drainTimeout is how long an exiting process waits for its clients. Calls that wait for other
// clients are then cut off.
const drainTimeout = 3 * time.Second

func (w *http2Conn) drain(onDrained func()) {
	w.onDrained = onDrained
	w.timerAt = 0
	for _, b := range slices.Clone(w.streams) {
		if !b.method.Unary {
			b.finish(rpctypes.ErrGRPCStopped, func() {})
		}
	}
	w.server.Shutdown(w.to.Host.Clock().Now())
	w.runTasks()
	w.armTimer()
	w.transport.run.World.After(drainTimeout, world.Client, w.disconnect)
}

// finishShutdown closes a connection after a graceful shutdown. No unary call may be left.
func (w *http2Conn) finishShutdown() {
	w.transport.run.Counts.Goodbyes++
	for _, b := range w.streams {
		if b.method.Unary {
			b.fail("no response before the graceful shutdown")
		}
	}
	w.disconnect()
}

// maxDeliveryTime bounds how long a healthy member's responses are in flight. All streams may
// interleave, and the windows may be small.
func (w *http2Conn) maxDeliveryTime() time.Duration {
	window, bytes := w.transport.run.Setup.Posts.Client.Window, 0
	if window == 0 {
		window = 1 << 14
	}
	for _, b := range w.streams {
		for _, p := range b.toClient {
			bytes += len(p.bytes)
		}
	}
	trips := (2 + len(w.streams)) * (10 + 8*bytes/window)
	return time.Second/2 + time.Duration(trips)*w.transport.run.Setup.Fair.DelayMost
}

const (
	// quiesceTimeout is how long calls in flight at the end of the steady state may take.
	quiesceTimeout    = 20 * time.Second
	initialConnWindow = 1<<16 - 1 // HTTP/2's default
)

// RestConnections waits until no call is in flight. Then no connection may hold state of a call,
// and both sides must agree exactly on the windows.
func (r *Clients) RestConnections() {
	s := r.transport
	if s == nil {
		return
	}
	var problem string
	quiescent := func() bool {
		problem = s.describeLeftovers()
		return problem == ""
	}
	if !s.run.Advance(s.run.World.Now()+quiesceTimeout, quiescent) && problem != "" {
		s.run.Fail(&cluster.Failure{Promise: "when all is calm, nothing is left of a call on its connection", Story: problem})
	}
}

// describeLeftovers describes a connection that is not quiescent, or returns "".
func (s *http2Transport) describeLeftovers() string {
	for _, w := range s.conns {
		if w.process == nil || w.process != w.to.Process {
			continue
		}
		open, calls, sendWindow := w.server.Open(), 0, w.client.Room()
		for _, b := range w.streams {
			if b.stream != nil && (!b.method.Unary || b.call.waitsForClients) {
				open-- // it may stay open
			} else if b.method.Unary {
				calls++
			}
		}
		if calls > 0 || open > 0 || w.writing || w.server.Pending() > 0 || sendWindow < max(w.transport.serverConfig.ConnWindow, initialConnWindow)/2 {
			return fmt.Sprintf("a connection to %s: %d calls pending, %d streams open, %d bytes unwritten, client send window %d",
				w.to.Name, calls, open, w.server.Pending(), sendWindow)
		}
		if in, held, out := w.server.Windows(); in != sendWindow || held != 0 || out != w.client.Left() {
			return fmt.Sprintf("a connection to %s: the server has receive window %d, %d bytes unconsumed and send window %d; the client expects %d, 0 and %d",
				w.to.Name, in, held, out, sendWindow, w.client.Left())
		}
	}
	return ""
}
