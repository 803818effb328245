package frontend

import (
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/http2"
	"github.com/detcd/detcd/node/port"
)

// Config holds the limits and methods of a connection.
type Config struct {
	http2.Config
	// MaxMessage limits the size of a request message, in bytes.
	MaxMessage int
	// Find returns the method of a path, or nil and grpc-go's error text. If Find is nil, gRPC
	// requests are treated as plain HTTP.
	Find func(path string) (m *RPCMethod, notFoundMsg string)
	// Plain enables requests that are not gRPC.
	Plain bool
	// Reassembler accounts for the memory of messages to SingleRequest methods that arrive in chunks.
	// Nil means no limit.
	Reassembler Reassembler
	// Header, if not nil, accounts for the header of each valid request, and may remove some of
	// Head.Fields. If it holds memory, Reassembler.Forget follows. A refusal ends the request.
	Header func(r *Request) (held bool, refusal *status.Status)
	// StreamMessage is like Header, at the length prefix of each message of a client stream.
	StreamMessage func(r *Request, size int) (held bool, refusal *status.Status)
}

// A Reassembler reserves memory to reassemble the message of a SingleRequest method from chunks.
// Its methods may be called within Receive, and must not end a request.
type Reassembler interface {
	// Reserve is called before each chunk, with the message's received and total size. Until
	// reserved is true, no memory is preallocated. A refusal ends the call.
	Reserve(r *Request, received, size int) (reserved bool, refusal *status.Status)
	// Forget is called when a request ends for which Reserve was called.
	Forget(r *Request)
}

// RPCMethod describes a gRPC method.
type RPCMethod struct {
	// Path is its full name, such as /etcdserverpb.KV/Put.
	Path string
	// SingleRequest is set if the client sends one message.
	SingleRequest bool
	// Unary, with SingleRequest, means that the server sends one message too. As in etcd, such a
	// call starts without waiting for the client's half-close, and anything after its message is
	// ignored.
	Unary bool
	// Owner is opaque data for the owner.
	Owner any
}

// RPCConn is the server side of one gRPC connection.
type RPCConn struct {
	*http2.Conn
	config Config
	now    port.Instant
	// requests holds the open requests, indexed by slot.
	requests []*Request
	free     []*Request
	// nextDeadline is a lower bound of all deadlines. It may come from a request that has ended.
	nextDeadline port.Instant
	batch        *RPCBatch // set during Receive
	// Scratch space for responses.
	parts  [][]byte
	prefix [prefixLen]byte
	block  []byte
}

// New returns a new connection.
func New(now port.Instant, config Config) *RPCConn {
	if config.Find != nil {
		config.Lenient = lenient
	}
	return &RPCConn{Conn: http2.New(now, config.Config), config: config, now: now, nextDeadline: never}
}

// never is later than all deadlines.
const never = port.Instant(1<<63 - 1)

// Kind is the type of an Event.
type Kind uint8

const (
	// Call is a complete request to a SingleRequest method. Its message is Event.Data.
	Call Kind = iota
	// Opened is the start of a client-streaming request.
	Opened
	// StreamMessage is a message of such a request, and Closed is the client's half-close.
	StreamMessage
	Closed
	// BadMessage is an unreadable message, which is the last. Event.Err has the cause.
	BadMessage
	// Plain is the start of a non-gRPC request, and Body is a chunk of its body.
	Plain
	Body
	// Aborted is a request that its client has canceled.
	Aborted
	// DeadlineExceeded is a request that has exceeded its deadline. Its stream is already reset.
	DeadlineExceeded
	// ConnClosed is the end of the connection and all its requests. See http2.ConnClosed.
	ConnClosed
)

// Event is an input event on a connection.
type Event struct {
	Kind Kind
	// End marks the client's half-close, for Plain and Body.
	End bool
	// Compressed is set if the message is compressed with Request.Encoding.
	Compressed bool
	// Request has ID 0 if the owner has ended it since the event, as can happen with Call and
	// Aborted in one batch.
	Request *Request
	// Data of a Call or Message belongs to the owner. That of a Body is valid only as long as the
	// input of Receive.
	Data []byte
	// Size is the amount to pass to Conn.Consumed, unless the request ends first. A Call is already
	// consumed.
	Size int
	// Trailers accompany the last Body event of a non-gRPC request.
	Trailers []hpack.HeaderField
	Err      *status.Status
}

// RPCBatch holds the events of one read. See http2.Batch.
type RPCBatch struct {
	Events []Event
	frames http2.Batch
}

// maxRetainedEvents limits the capacity that a Batch keeps between reads.
var maxRetainedEvents = mark.NewThreshold("rpc.maxRetainedEvents", 1, 4096)

// Receive processes the client's bytes at time now, and replaces the contents of batch with the
// resulting events. Only Body events alias b.
func (c *RPCConn) Receive(now port.Instant, b []byte, batch *RPCBatch) {
	clear(batch.Events)
	if cap(batch.Events) > maxRetainedEvents.Get() {
		batch.Events = nil
	}
	batch.Events = batch.Events[:0]
	c.now = now
	c.batch = batch
	c.Conn.Receive(now, b, &batch.frames)
	for i := range batch.frames.Events {
		c.handleEvent(&batch.frames.Events[i])
	}
	if now >= c.nextDeadline {
		c.expire()
	}
	c.batch = nil
}

// Wake returns the deadline for the next call of Receive, which may pass no bytes.
func (c *RPCConn) Wake() port.Instant { return min(c.nextDeadline, c.Conn.Wake()) }

func (c *RPCConn) emit(e Event) { c.batch.Events = append(c.batch.Events, e) }

func (c *RPCConn) handleEvent(e *http2.Event) {
	if e.Kind == http2.ConnClosed {
		c.emit(Event{Kind: ConnClosed})
		return
	}
	if e.Kind == http2.Begin {
		c.handleBegin(e)
		return
	}
	r := c.find(e.Stream)
	if r == nil { // already refused
		c.Conn.Consumed(e.Stream, len(e.Data))
		return
	}
	switch e.Kind {
	case http2.Body:
		if r.RPCMethod == nil {
			r.reader.unconsumed += len(e.Data)
			c.emit(Event{Kind: Body, End: e.End, Request: r, Data: e.Data, Size: len(e.Data)})
			return
		}
		c.read(r, e.Data, e.End)
	case http2.Trailers: // no gRPC client sends any
		if r.RPCMethod == nil {
			c.emit(Event{Kind: Body, End: true, Request: r, Trailers: e.Fields})
			return
		}
		c.read(r, nil, true)
	case http2.Aborted:
		c.abandon(r, Aborted)
	}
}

// find returns a request that the owner has not ended, or nil.
func (c *RPCConn) find(id http2.Stream) *Request {
	if int(id.Slot) < len(c.requests) {
		if r := c.requests[id.Slot]; r != nil && r.Stream == id {
			return r
		}
	}
	return nil
}

// abandon notifies the owner that the client expects no response. If the owner has not seen the
// request, abandon ends it.
func (c *RPCConn) abandon(r *Request, kind Kind) {
	if r.delivered {
		c.emit(Event{Kind: kind, Request: r})
		return
	}
	c.Reset(r.Stream, http2.NoError)
	c.Forget(r)
}

// expire resets the requests that have exceeded their deadline.
func (c *RPCConn) expire() {
	c.nextDeadline = never
	for _, r := range c.requests {
		switch {
		case r == nil || r.Deadline == 0 || !c.AwaitsResponse(r.Stream):
		case r.Deadline > c.now:
			c.nextDeadline = min(c.nextDeadline, r.Deadline)
		default:
			c.Abort(r.Stream, http2.Cancel)
			c.abandon(r, DeadlineExceeded)
		}
	}
}

// Output wraps http2.Conn.Output.
func (c *RPCConn) Output(empty []byte) []byte {
	b := c.Conn.Output(empty)
	if empty == nil && c.Open() == 0 {
		c.requests = nil
		c.free = nil
		c.parts = nil
		c.block = nil
	}
	return b
}

// refuse ends a request with an error, without involving the owner.
func (c *RPCConn) refuse(r *Request, httpStatus string, code codes.Code, text string) {
	c.sendStatus(r, httpStatus, status.New(code, text), nil)
	c.Forget(r)
}

// Forget recycles a request that its owner has ended with the methods of http2.Conn. It consumes
// the rest of the body.
func (c *RPCConn) Forget(r *Request) {
	if r.ID == 0 {
		return
	}
	c.Conn.Consumed(r.Stream, r.reader.held+r.reader.unconsumed)
	if r.reader.gathered {
		c.config.Reassembler.Forget(r)
	}
	if c.find(r.Stream) == r {
		c.requests[r.Slot] = nil
	}
	r.reset()
	if len(c.free) < maxFreeRequests.Get() {
		c.free = append(c.free, r)
	}
}

// maxFreeRequests limits the free list.
var maxFreeRequests = mark.NewThreshold("rpc.maxFreeRequests", 1, 64)
