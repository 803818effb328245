package client

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/http2"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/client/rpcclient"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// http2Conn is a connection that several clients share to one member. Its bytes arrive delayed and
// fragmented, but in order. It may break at any time, with calls in flight.
type http2Conn struct {
	transport *http2Transport
	slot      int // index among the connections to the member
	to        *cluster.Replica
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
	refused bool // no process reads the connection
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
func (t *http2Transport) connFor(c *Connection, to *cluster.Replica) *http2Conn {
	conn := t.findOrDial(c, to)
	if t.run.FaultFree.On {
		conn.client.SetWindow(steadyWindow)
	}
	return conn
}

// steadyWindow is the clients' window in the steady state. With a tiny one, responses would miss
// their deadlines.
const steadyWindow = 1 << 16

// steadyByteTime is how long a socket takes to accept a byte in the steady state. A watch's
// backlog may have megabytes, which must arrive within one deadline.
const steadyByteTime = 50 * time.Nanosecond

// WidenWindows enlarges the clients' flow control windows for the steady state.
func (cl *Clients) WidenWindows() { cl.SetWindows(steadyWindow) }

// WidenWindowsForCatchUp enlarges the windows if only watches are busy, and each of their streams
// has taken a step in the last second. A tiny window lets a round trip carry a few bytes, so a long
// catch-up takes minutes. One stuck stream prevents this, as a wider window could hide its bug.
func (cl *Clients) WidenWindowsForCatchUp() {
	if slices.ContainsFunc(cl.clients, func(c *Client) bool { return c.Op >= 0 }) {
		return
	}
	catchingUp := false
	for _, w := range cl.Watchers {
		if w.Stream == nil || w.Stream.Settled() {
			continue
		}
		if w.Run.World.Now()-w.Stream.steppedAt >= time.Second {
			return
		}
		catchingUp = true
	}
	if catchingUp {
		cl.WidenWindows()
	}
}

// SetWindows sets the window of all streams, by a SETTINGS frame on each connection.
func (cl *Clients) SetWindows(bytes int) {
	if cl.transport == nil {
		return
	}
	for _, conn := range cl.transport.conns {
		conn.client.SetWindow(bytes)
		conn.flushClient()
	}
}

func (t *http2Transport) findOrDial(c *Connection, to *cluster.Replica) *http2Conn {
	r := t.run
	number := c.ID % r.Setup.HTTP2Calls.Lines
	for _, conn := range slices.Clone(t.conns) {
		if conn.to != to || conn.slot != number || conn.client.GotGoAway() {
			continue
		}
		if r.Healed && conn.process != nil && conn.process != conn.to.Process && conn.onDrained == nil {
			conn.disconnect() // keepalive pings have detected the restart
			continue
		}
		return conn
	}
	config := r.Setup.HTTP2Calls.Client
	config.LeaveOpen = config.EndApart && t.dialed%2 == 1
	config.Forms *= uint64(t.dialed + 1)
	conn := &http2Conn{transport: t, slot: number, to: to, rng: r.World.Stream("wire " + strconv.Itoa(t.dialed)), client: rpcclient.New(config)}
	t.dialed++
	t.conns = append(t.conns, conn)
	return conn
}

// breakSoon breaks the connection after a short delay.
func (c *http2Conn) breakSoon() {
	c.transport.run.World.After(c.rng.Duration(0, 3*c.transport.run.Setup.Fair.MaxDelay), world.Client, c.disconnect)
}

// disconnect closes the client's side. Calls in flight have an unknown outcome.
func (c *http2Conn) disconnect() { c.closeWith(Reply{Lost: true}) }

func (c *http2Conn) closeWith(reply Reply) {
	if c.clientClosed {
		return
	}
	c.clientClosed = true
	c.transport.conns = slices.DeleteFunc(c.transport.conns, func(o *http2Conn) bool { return o == c })
	for _, stream := range slices.Clone(c.streams) {
		if reply.Lost && stream.call != nil {
			c.transport.run.Counts.HTTP2CallsLost++
		}
		stream.closeClient(reply)
	}
	if onDrained := c.onDrained; onDrained != nil {
		c.onDrained = nil
		onDrained()
	} else if c.process != nil && c.process == c.to.Process {
		c.to.Host.Do(c.rng.Duration(0, time.Second), world.Request, c.front.Close)
	}
}

func (c *http2Conn) dropStream(stream *http2Stream) {
	c.streams = slices.DeleteFunc(c.streams, func(o *http2Stream) bool { return o == stream })
}

// transmit splits b into random pieces, and calls deliver with each one's delay. No piece arrives
// before *last, which it advances.
func (c *http2Conn) transmit(b []byte, last *time.Duration, deliver func(after time.Duration, piece []byte, end bool)) {
	r := c.transport.run
	for len(b) > 0 {
		n := len(b)
		if c.rng.Permille(r.Setup.HTTP2Calls.Cut) {
			n = 1 + c.rng.Intn(n)
		}
		*last = max(*last, r.World.Now()+c.rng.Duration(r.Setup.Fair.MinDelay, r.Setup.Fair.MaxDelay))
		deliver(*last-r.World.Now(), b[:n:n], n == len(b))
		b = b[n:]
	}
}

// flushClient sends the client's pending output.
func (c *http2Conn) flushClient() {
	c.transmit(c.client.Output(), &c.lastToServerAt, func(after time.Duration, piece []byte, _ bool) {
		deliver := func() { c.deliverToServer(piece) }
		c.to.Host.Visit(after, world.Request, deliver, func() {
			if c.onDrained != nil {
				deliver()
				return
			}
			c.refuse()
		})
	})
}

// refuse closes the connection if the member is down or has restarted. If no process ever accepted
// it, no call has had an effect.
func (c *http2Conn) refuse() {
	if c.refused {
		return
	}
	c.refused = true
	reply := Reply{Refused: c.process == nil, Lost: c.process != nil}
	c.transport.run.World.After(c.rng.Duration(c.transport.run.Setup.Fair.MinDelay, c.transport.run.Setup.Fair.MaxDelay), world.Answer, func() { c.closeWith(reply) })
}

// deliverToServer passes bytes to the member. It runs in a turn.
func (c *http2Conn) deliverToServer(b []byte) {
	switch {
	case c.clientClosed || c.refused:
		return
	case c.onDrained != nil: // the process is still draining
	case c.to.Process == nil, c.process == nil && !IsOpen(c.to), c.process != nil && c.process != c.to.Process:
		c.refuse()
		return
	case c.process == nil:
		rt := stateOf(c.to.Process).runtime
		config := c.transport.serverConfig
		config.Budget, config.Client = rt.budget.Budget, strconv.Itoa(c.slot)
		c.front = frontend.NewConn(c, config)
		c.process, rt.conns = c.to.Process, append(rt.conns, c.front)
	}
	if len(c.unread) > 0 || c.front.Full() {
		c.unread = append(c.unread, b...)
		return
	}
	c.read(b)
}

// read feeds bytes and the current time to the server.
func (c *http2Conn) read(b []byte) {
	c.reading = true
	stateOf(c.process).runtime.receiveChecked(func() { c.front.Receive(c.Now(), b, &c.batch) })
	mark.Recycle(b)
	if err := c.front.Err(); err != nil && !errors.Is(err, http2.ErrShutdown) {
		c.fail("closed by the member: %v", err)
	}
	for _, s := range c.batch.Streams {
		n, _ := strconv.Atoi(s.Field(streamField))
		c.transport.streams[n].accept(c, s)
	}
	c.runTasks()
	c.armTimer()
}

// Schedule implements frontend.Transport, like the methods below.
func (c *http2Conn) Schedule(t frontend.Task, _ bool) {
	c.tasks = append(c.tasks, t)
	if !c.reading {
		c.runInTurn(c.runTasks)
	}
}

func (c *http2Conn) Now() port.Instant { return c.to.Host.Clock().Now() }
func (*http2Conn) Lock()               {}
func (*http2Conn) Unlock()             {}

func (c *http2Conn) NewProgressMeter() func(int64) int64 {
	return stateOf(c.process).runtime.NewProgressMeter()
}

func (c *http2Conn) runTasks() {
	for i := 0; i < len(c.tasks); i++ {
		c.tasks[i].Run()
	}
	c.tasks = nil
	c.reading = false
	c.Flush()
}

// runInTurn schedules fn in the connection's process. An exiting process has no turns, so fn is
// then a plain event.
func (c *http2Conn) runInTurn(fn func()) {
	if c.onDrained != nil {
		c.transport.run.World.After(0, world.Answer, fn)
	} else if c.process == c.to.Process {
		c.to.Host.Do(0, world.Request, fn)
	}
}

func (c *http2Conn) fail(format string, args ...any) {
	c.transport.run.Fail(&cluster.Failure{Invariant: invariantDelivery, Message: "connection to " + c.to.Name + ": " + fmt.Sprintf(format, args...)})
}

// armTimer schedules a read for the server's next deadline.
func (c *http2Conn) armTimer() {
	at := c.front.Wake()
	if c.timerAt != 0 && c.timerAt <= at {
		return
	}
	if c.front.Err() != nil && at <= c.Now() {
		return // as in production: a closed connection no longer handles its deadlines
	}
	c.timerAt = at
	clock := c.to.Host.Clock()
	fire := func() {
		if c.timerAt == at && !c.clientClosed && !c.refused {
			c.timerAt = 0
			c.read(nil)
		}
	}
	if c.onDrained != nil { // an exiting member has no timers
		c.transport.run.World.After(at.Sub(clock.Now()), world.Answer, fire)
		return
	}
	clock.After(at.Sub(clock.Now()), fire)
}

// Flush sends the server's output once the previous write has completed. Outside the steady state,
// a write completes only when the client receives it.
func (c *http2Conn) Flush() {
	if c.clientClosed || c.writing {
		return
	}
	if c.front.Pending() == 0 {
		c.front.Drained()
		if c.front.Err() != nil {
			c.finishShutdown()
		}
		return
	}
	out := c.front.Output(c.buffer)
	c.buffer = nil
	c.writing = true
	// With a tiny output buffer, waiting for each delivery would allow only a few KB/s.
	buffered := c.transport.run.FaultFree.On && c.transport.serverConfig.MaxOutput > 0 && c.transport.serverConfig.MaxOutput < steadyWindow/16
	if buffered {
		c.transport.run.World.After(time.Duration(len(out))*steadyByteTime, world.Answer, func() {
			c.writing = false
			c.resumeServer()
		})
	}
	c.transmit(out, &c.lastToClientAt, func(after time.Duration, piece []byte, end bool) {
		c.transport.run.World.After(after, world.Answer, func() {
			if c.clientClosed {
				return
			}
			c.deliverToClient(piece)
			if end && !buffered {
				c.buffer = mark.Recycle(out)
				c.writing = false
				c.resumeServer()
			}
		})
	})
}

func (c *http2Conn) deliverToClient(b []byte) {
	responses, err := c.client.Receive(b)
	if err != nil {
		c.fail("the client found a protocol error: %v", err)
		return
	}
	c.flushClient()
	for _, a := range responses {
		if i := slices.IndexFunc(c.streams, func(s *http2Stream) bool { return s.id == a.Stream }); i >= 0 {
			c.streams[i].handleAnswer(a)
		}
	}
}

// resumeServer continues writing and reading after a write completes.
func (c *http2Conn) resumeServer() {
	if c.onDrained == nil && c.process != c.to.Process {
		return
	}
	c.Flush()
	if !c.clientClosed && !c.front.Full() && len(c.unread) > 0 {
		c.runInTurn(func() {
			b := c.unread
			c.unread = nil
			c.read(b)
		})
	}
}

// drain gracefully closes the connections of a stopped member, as its process does before it exits:
// every call gets a response. Then it calls done.
func (t *http2Transport) drain(process *cluster.Process, done func()) {
	remaining := 1
	onDrained := func() {
		remaining--
		if remaining == 0 {
			done()
		}
	}
	if t != nil {
		for _, conn := range slices.Clone(t.conns) {
			if conn.process == process && !conn.refused {
				remaining++
				conn.drain(onDrained)
			}
		}
	}
	onDrained()
}

// handleRestart cuts the connections that a member's previous process was still draining.
func (t *http2Transport) handleRestart(replica *cluster.Replica) {
	if t == nil {
		return
	}
	for _, conn := range slices.Clone(t.conns) {
		if conn.to == replica && conn.onDrained != nil {
			conn.disconnect()
		}
	}
}

// drainTimeout is how long an exiting process waits for its clients. Calls that wait for other
// clients are then cut off.
const drainTimeout = 3 * time.Second

func (c *http2Conn) drain(onDrained func()) {
	c.onDrained = onDrained
	c.timerAt = 0
	for _, stream := range slices.Clone(c.streams) {
		if !stream.method.Unary {
			stream.finish(rpctypes.ErrGRPCStopped, func() {})
		}
	}
	c.front.Shutdown(c.to.Host.Clock().Now())
	c.runTasks()
	c.armTimer()
	c.transport.run.World.After(drainTimeout, world.Client, c.disconnect)
}

// finishShutdown closes a connection after a graceful shutdown. No unary call may be left.
func (c *http2Conn) finishShutdown() {
	c.transport.run.Counts.GoAways++
	for _, stream := range c.streams {
		if stream.method.Unary {
			stream.fail("no response before the graceful shutdown")
		}
	}
	c.disconnect()
}

// maxDeliveryTime bounds how long a healthy member's responses are in flight. All streams may
// interleave, and the windows may be small.
func (c *http2Conn) maxDeliveryTime() time.Duration {
	window, bytes := c.transport.run.Setup.HTTP2Calls.Client.Window, 0
	if window == 0 {
		window = 1 << 14
	}
	for _, stream := range c.streams {
		for _, message := range stream.toClient {
			bytes += len(message.bytes)
		}
	}
	trips := (2 + len(c.streams)) * (10 + 8*bytes/window)
	return time.Second/2 + time.Duration(trips)*c.transport.run.Setup.Fair.MaxDelay
}

const (
	// quiesceTimeout is how long calls in flight at the end of the steady state may take.
	quiesceTimeout    = 20 * time.Second
	initialConnWindow = 1<<16 - 1 // HTTP/2's default
)

// CheckIdleConnections waits until no call is in flight. Then no connection may hold state of a
// call, and both sides must agree exactly on the windows.
func (cl *Clients) CheckIdleConnections() {
	t := cl.transport
	if t == nil {
		return
	}
	var problem string
	quiescent := func() bool {
		problem = t.describeLeftovers()
		return problem == ""
	}
	if !t.run.Advance(t.run.World.Now()+quiesceTimeout, quiescent) && problem != "" {
		t.run.Fail(&cluster.Failure{Invariant: "without faults, nothing is left of a call on its connection", Message: problem})
	}
}

// describeLeftovers describes a connection that is not quiescent, or returns "".
func (t *http2Transport) describeLeftovers() string {
	for _, conn := range t.conns {
		if conn.process == nil || conn.process != conn.to.Process {
			continue
		}
		open, calls, sendWindow := conn.front.Open(), 0, conn.client.SendWindow()
		for _, stream := range conn.streams {
			if stream.stream != nil && (!stream.method.Unary || stream.call.waitsForClients) {
				open-- // it may stay open
			} else if stream.method.Unary {
				calls++
			}
		}
		if calls > 0 || open > 0 || conn.writing || conn.front.Pending() > 0 || sendWindow < max(conn.transport.serverConfig.ConnWindow, initialConnWindow)/2 {
			return fmt.Sprintf("a connection to %s: %d calls pending, %d streams open, %d bytes unwritten, client send window %d",
				conn.to.Name, calls, open, conn.front.Pending(), sendWindow)
		}
		if in, held, out := conn.front.Windows(); in != sendWindow || held != 0 || out != conn.client.ReceiveWindow() {
			return fmt.Sprintf("a connection to %s: the server has receive window %d, %d bytes unconsumed and send window %d; the client expects %d, 0 and %d",
				conn.to.Name, in, held, out, sendWindow, conn.client.ReceiveWindow())
		}
	}
	return ""
}
