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
// bytes at Conn.Wake, and writes Conn.Output. No method may wait for the client.
type Transport interface {
	// Lock and Unlock guard the Conn.
	Lock()
	Unlock()
	Now() port.Instant
	// Flush starts writing the output. It is called without the lock.
	Flush()
	// Schedule schedules a task, which runs without the lock and is followed by a flush. The caller
	// may hold any connection's lock. Urgent tasks should run first.
	Schedule(t Task, urgent bool)
	// NewProgressMeter returns a function that adds the delivered bytes to one stream's
	// http2.Conn.Progress, as output can take long to reach the client. Both are called under the
	// lock.
	NewProgressMeter() func(buffered int64) int64
}

// Task is work that does not block.
type Task interface{ Run() }

// Waker is notified of a change. It must not block.
type Waker interface{ Wake() }

// Config holds the limits and methods of a connection.
type Config struct {
	http2.Config
	// MaxMessage limits the size of a request message, in bytes.
	MaxMessage int
	// Find returns the method of a path, or nil and grpc-go's error text. If Find is nil, gRPC
	// requests are treated as plain HTTP.
	Find func(path string) (m *Method, notFoundMsg string)
	// HTTP gets the events of requests that are not gRPC, under the lock. If it is nil, they are
	// refused.
	HTTP func(*Event)
	// Budget, if not nil, is charged for headers, uploads and output buffers on behalf of Client.
	Budget *serve.Budget
	Client string
}

// Conn is the server side of one connection: gRPC, and plain HTTP, on an http2.Conn. Its methods
// need the transport's lock.
type Conn struct {
	*http2.Conn
	transport Transport
	config    Config
	maxOutput int // while the budget has memory for large buffers
	now       port.Instant

	// requests holds the open requests, indexed by slot.
	requests []*Request
	free     []*Request
	// nextDeadline is a lower bound of all deadlines. It may come from a request that has ended.
	nextDeadline port.Instant
	batch        *Batch // set during parse
	block        []byte // scratch space for header blocks

	streams []*Stream // unordered
	uploads list.List
	// uploaded is the progress of all uploads, as a client spreads its bandwidth over them.
	uploaded int64
	blocked  map[http2.Stream]Waker // never iterated
	inputs   list.List              // of *heldInput
	// buffers is held while the output exceeds smallOutput.
	buffers serve.Reservation
	closed  bool
	// goingAway is set once a redirect has begun the shutdown.
	goingAway bool
	openedAt  port.Instant
}

// NewConn returns a connection whose SETTINGS frame is in the output.
func NewConn(t Transport, config Config) *Conn {
	if config.Find != nil {
		config.Lenient = lenient
	}
	c := &Conn{transport: t, config: config, openedAt: t.Now(), now: t.Now(), nextDeadline: never}
	c.Conn = http2.New(c.now, config.Config)
	c.maxOutput = c.MaxOutput()
	return c
}

// Batch holds the new calls of one read. Connections can share a Batch.
type Batch struct {
	// Streams are the new calls. They share no memory with the bytes read.
	Streams []*Stream
	events  []Event
	frames  http2.Batch
}

// Receive handles the client's bytes, if any, and expired deadlines.
func (c *Conn) Receive(now port.Instant, b []byte, batch *Batch) {
	batch.Streams = batch.Streams[:0]
	if c.closed {
		return
	}
	c.parse(now, b, batch)
	for i := range batch.events {
		switch e := &batch.events[i]; {
		case e.Kind == connClosed, e.Request.ID == 0:
		case e.Request.Method == nil:
			c.config.HTTP(e)
		case e.Kind != wholeRequest && e.Kind != streamOpened:
			e.Request.call.handleEvent(e)
		case c.accept(e):
			batch.Streams = append(batch.Streams, e.Request.call)
		}
	}
	c.wakeBlocked()
	if c.Err() != nil {
		c.Close()
	}
}

// accept creates a request's Stream, or ends the request and returns false.
func (c *Conn) accept(e *Event) bool {
	r := e.Request
	s := &Stream{conn: c, request: r, method: r.Method, deadline: r.Deadline, index: len(c.streams)}
	if r.Encoding != "" {
		s.compressor = encoding.GetCompressor(r.Encoding)
	}
	switch {
	case !c.AwaitsResponse(r.Stream): // reset in the same read
		c.Drop(r, http2.NoError)
		return false
	case r.Encoding != "" && s.compressor == nil:
		const unknown = "grpc: Decompressor is not installed for grpc-encoding %q"
		c.finish(r, status.Newf(codes.Unimplemented, unknown, r.Encoding), nil)
		return false
	case e.Kind == wholeRequest:
		s.single = inboundMessage{data: e.Data, compressed: e.compressed}
		s.hasSingle = true
		s.recvErr = io.EOF
		if r.upload != nil {
			s.memory = r.upload.complete()
		}
	}
	r.call = s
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
	// LargeOutputBytes is the large buffer size: the default http2.Config.MaxOutput, plus a frame
	// that crosses it.
	LargeOutputBytes = 288 << 10
)

// Output returns the bytes to write, in exchange for an empty buffer.
func (c *Conn) Output(empty []byte) []byte {
	b := c.Conn.Output(empty)
	if empty == nil && c.Open() == 0 {
		c.requests = nil
		c.free = nil
		c.block = nil
	}
	c.wakeBlocked()
	return b
}

// Drained must be called when all output is written.
func (c *Conn) Drained() {
	c.buffers.Release()
	c.SetMaxOutput(c.maxOutput)
}

// Trim frees the buffers of an idle connection without output.
func (c *Conn) Trim() {
	c.Output(nil)
	c.streams = slices.Clone(c.streams)
}

// HasLargeBuffers reports whether the transport may use buffers of LargeOutputBytes.
func (c *Conn) HasLargeBuffers() bool { return c.config.Budget == nil || c.buffers.Held() }

// Sendable returns how many of a stream's remaining bytes it may send now.
func (c *Conn) Sendable(id http2.Stream, remaining int) int {
	available := min(remaining, c.SendWindow(id), maxWriteBytes.Get())
	if c.HasLargeBuffers() || c.Pending()+available <= smallOutput {
		return available
	}
	claim := serve.Claim{Share: serve.Buffers, Bytes: 2 * LargeOutputBytes, Mode: serve.IfSpare}
	if !c.closed && c.config.Budget.Reserve(&c.buffers, claim) {
		return available
	}
	c.SetMaxOutput(min(c.maxOutput, smallOutput))
	return min(available, c.SendWindow(id))
}

// WakeWhenWritable wakes w once the stream can send or has ended.
func (c *Conn) WakeWhenWritable(id http2.Stream, w Waker) {
	if c.blocked == nil {
		c.blocked = map[http2.Stream]Waker{}
	}
	c.blocked[id] = w
	c.Await(id)
}

func (c *Conn) wakeBlocked() {
	if len(c.blocked) == 0 {
		return
	}
	for _, id := range c.Writable() {
		if w := c.blocked[id]; w != nil {
			delete(c.blocked, id)
			w.Wake()
		}
	}
}

// Receiving reports whether a request may still begin, or has begun and is not delivered yet.
func (c *Conn) Receiving() bool {
	return c.Conn.Receiving() ||
		slices.ContainsFunc(c.requests, func(r *Request) bool { return r != nil && !r.delivered })
}
