package frontend

import (
	"container/list"
	"io"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/http2"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/port"
)

// Transport provides the I/O of a Conn. It passes its input to Conn.Receive, calls that without
// bytes at RPC.Wake, and writes Conn.Output. No method may wait for the client.
type Transport interface {
	// Lock and Unlock guard the Conn.
	Lock()
	Unlock()
	Now() port.Instant
	// Flush starts writing the output. It is called without the lock.
	Flush()
	// Schedule schedules a task, which runs without the lock and is followed by a flush. The caller may
	// hold any connection's lock. Urgent tasks should run first.
	Schedule(t Task, urgent bool)
}

// bufferingTransport is a Transport whose output can take long to reach the client.
type bufferingTransport interface {
	// NewProgressMeter returns a function that adds the delivered bytes to one stream's
	// http2.Conn.Progress. Both are called under the lock.
	NewProgressMeter() func(buffered int64) int64
}

// Task is work that does not block.
type Task interface{ Run() }

// Waker is notified of a change. It must not block.
type Waker interface{ Wake() }

// ConnConfig configures a Conn.
type ConnConfig struct {
	Config
	// Budget, if not nil, is charged for headers, uploads and output buffers on behalf of Client.
	Budget *serve.Budget
	Client string
	// HTTP gets the events of requests that are not gRPC, under the lock. See frontend.Config.Plain.
	HTTP func(*Event)
}

// Conn is the server side of one connection. Its methods need the transport's lock.
type Conn struct {
	// RPC is the protocol state, for the transport's timer, shutdown and plain HTTP.
	RPC *RPCConn

	transport             Transport
	budget                *serve.Budget
	client                string
	http                  func(*Event)
	maxMessage, maxOutput int

	streams []*Stream // unordered
	uploads list.List
	// uploaded is the progress of all uploads, as a client spreads its bandwidth over them.
	uploaded int64
	blocked  map[http2.Stream]Waker // never iterated
	// inputs lists each heldInput. inputIndex finds them, and is never iterated.
	inputs     list.List
	inputIndex map[*Request]*list.Element
	// buffers is held while the output exceeds smallOutput.
	buffers serve.Reservation
	closed  bool
	// goingAway is set once a redirect has begun the shutdown.
	goingAway bool
	openedAt  port.Instant
}

// NewConn returns a connection whose SETTINGS frame is in the output.
func NewConn(t Transport, config ConnConfig) *Conn {
	c := &Conn{transport: t, budget: config.Budget, client: config.Client, http: config.HTTP,
		maxMessage: config.MaxMessage, openedAt: t.Now()}
	if c.budget != nil {
		config.Reassembler = (*reassembler)(c)
		config.Header = c.admitHeader
		config.StreamMessage = c.admitMessage
	}
	c.RPC = New(t.Now(), config.Config)
	c.maxOutput = c.RPC.MaxOutput()
	return c
}

// Batch holds the new calls of one read. Connections can share a Batch.
type Batch struct {
	// Streams are the new calls. They share no memory with the bytes read.
	Streams []*Stream
	events  RPCBatch
}

// Receive handles the client's bytes, if any, and expired deadlines.
func (c *Conn) Receive(now port.Instant, b []byte, batch *Batch) {
	batch.Streams = batch.Streams[:0]
	if c.closed {
		return
	}
	c.RPC.Receive(now, b, &batch.events)
	for i := range batch.events.Events {
		switch e := &batch.events.Events[i]; {
		case e.Kind == ConnClosed, e.Request.ID == 0:
		case e.Request.RPCMethod == nil:
			c.http(e)
		case e.Kind != Call && e.Kind != Opened:
			e.Request.Owner.(*Stream).handleEvent(e)
		case c.accept(e):
			batch.Streams = append(batch.Streams, e.Request.Owner.(*Stream))
		}
	}
	c.wakeBlocked()
	if c.RPC.Err() != nil {
		c.Close()
	}
}

// accept creates a request's Stream, or ends the request and returns false.
func (c *Conn) accept(e *Event) bool {
	r := e.Request
	s := &Stream{conn: c, request: r, method: r.RPCMethod, deadline: r.Deadline, index: len(c.streams)}
	if r.Encoding != "" {
		s.compressor = encoding.GetCompressor(r.Encoding)
	}
	switch {
	case !c.RPC.AwaitsResponse(r.Stream): // reset in the same read
		c.RPC.Drop(r, http2.NoError)
		return false
	case r.Encoding != "" && s.compressor == nil:
		const unknown = "grpc: Decompressor is not installed for grpc-encoding %q"
		c.RPC.Finish(r, status.Newf(codes.Unimplemented, unknown, r.Encoding), nil)
		return false
	case e.Kind == Call:
		s.single = inboundMessage{data: e.Data, compressed: e.Compressed}
		s.hasSingle = true
		s.recvErr = io.EOF
		if u, ok := r.Owner.(*upload); ok {
			s.memory = u.complete()
		}
	}
	r.Owner = s
	c.streams = append(c.streams, s)
	return true
}

func (c *Conn) remove(s *Stream) {
	last := len(c.streams) - 1
	c.streams[s.index], c.streams[last].index = c.streams[last], s.index
	c.streams[last], c.streams = nil, c.streams[:last]
}

// Close cancels all calls, and releases the connection's memory. It may be called again.
func (c *Conn) Close() {
	c.closed = true
	for _, s := range c.streams {
		if !s.canceled.Swap(true) {
			s.Wake()
		}
	}
	for c.inputs.Len() > 0 {
		c.releaseInput(c.inputs.Back().Value.(*heldInput).request)
	}
	for c.uploads.Len() > 0 {
		c.uploads.Back().Value.(*upload).release()
	}
	c.buffers.Release()
}

// Streams returns the number of unfinished calls.
func (c *Conn) Streams() int { return len(c.streams) }

// Reserved returns the memory that no call has taken over. No call may be running.
func (c *Conn) Reserved() int64 {
	bytes := c.buffers.Bytes()
	for _, s := range c.streams {
		bytes += s.memory.Bytes()
	}
	for e := c.inputs.Front(); e != nil; e = e.Next() {
		bytes += e.Value.(*heldInput).bytes()
	}
	for e := c.uploads.Front(); e != nil; e = e.Next() {
		u := e.Value.(*upload)
		bytes += u.memory.Bytes() + u.window.Bytes()
	}
	return bytes
}

// Sizes of output buffers. A transport fills one while it writes another.
const (
	// smallOutput is http2.Config.MaxOutput while the budget has no memory for more.
	smallOutput = 15 << 10
	// LargeOutputBytes is the large buffer size: the default http2.Config.MaxOutput, plus a frame that
	// crosses it.
	LargeOutputBytes = 288 << 10
)

// Output returns the bytes to write, in exchange for an empty buffer.
func (c *Conn) Output(empty []byte) []byte {
	b := c.RPC.Output(empty)
	c.wakeBlocked()
	return b
}

// Drained must be called when all output is written.
func (c *Conn) Drained() {
	c.buffers.Release()
	c.RPC.SetMaxOutput(c.maxOutput)
}

// Trim frees the buffers of an idle connection without output.
func (c *Conn) Trim() {
	c.RPC.Output(nil)
	c.streams = slices.Clone(c.streams)
}

// HasLargeBuffers reports whether the transport may use buffers of LargeOutputBytes.
func (c *Conn) HasLargeBuffers() bool { return c.budget == nil || c.buffers.Held() }

// SendWindow returns how many of a stream's remaining bytes it may send now.
func (c *Conn) SendWindow(id http2.Stream, remaining int) int {
	available := min(remaining, c.RPC.SendWindow(id), maxWriteBytes.Get())
	if c.HasLargeBuffers() || c.RPC.Pending()+available <= smallOutput {
		return available
	}
	claim := serve.Claim{Share: serve.Buffers, Bytes: 2 * LargeOutputBytes, Mode: serve.IfSpare}
	if !c.closed && c.budget.Reserve(&c.buffers, claim) {
		return available
	}
	c.RPC.SetMaxOutput(min(c.maxOutput, smallOutput))
	return min(available, c.RPC.SendWindow(id))
}

// Await wakes w once the stream can send or has ended.
func (c *Conn) Await(id http2.Stream, w Waker) {
	if c.blocked == nil {
		c.blocked = map[http2.Stream]Waker{}
	}
	c.blocked[id] = w
	c.RPC.Await(id)
}

func (c *Conn) wakeBlocked() {
	if len(c.blocked) == 0 {
		return
	}
	for _, id := range c.RPC.Writable() {
		if w := c.blocked[id]; w != nil {
			delete(c.blocked, id)
			w.Wake()
		}
	}
}
