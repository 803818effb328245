package rpc

import (
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/port"
)

// Config has the limits of a connection, and what is served on it.
type Config struct {
	http2.Config
	// MaxMessage bounds a client's message, in bytes.
	MaxMessage int
	// Find returns the method of a path. Where there is none, it says so in the words of the gRPC
	// library. Nil: gRPC is not served, and its requests are like all others.
	Find func(path string) (m *Method, missing string)
	// Plain says that requests which are no gRPC are served as well.
	Plain bool
	// Gatherer accounts for single messages that come in pieces. Nil means that any may come.
	Gatherer Gatherer
	// Refusal, unless nil, is asked whenever such a message takes more memory. It is told what all of
	// them take. If it returns a status, that call ends with it.
	//
	// Deprecated: Use Gatherer, with which a request can wait.
	Refusal func(gathered int) *status.Status
}

// A Gatherer decides on the memory of single messages that come in pieces. Its methods may be
// called within Receive, and must not end a request.
type Gatherer interface {
	// Gather is called before each piece, with the bytes that the message has and will have. Until
	// reserved is true, the message gets no more room than it needs. A refusal ends the call.
	Gather(r *Request, have, size int) (reserved bool, refusal *status.Status)
	// Forget is called when a request ends for which Gather was called.
	Forget(r *Request)
}

// Method is a method that is served.
type Method struct {
	// Path is its full name, such as /etcdserverpb.KV/Put.
	Path string
	// Single says that the client sends one message.
	Single bool
	// Unary, with Single, says that the server sends one message, too. As in etcd, such a call begins
	// without waiting for the client's half-close, and anything after its message is ignored.
	Unary bool
	// Owner is whatever the owner knows the method by.
	Owner any
}

// Conn is the server's side of one connection.
type Conn struct {
	*http2.Conn
	config Config
	now    port.Instant
	// requests are those under way, by their slots.
	requests []*Request
	free     []*Request
	// nextDeadline is when the first deadline may be over. A request that has ended may have set it.
	nextDeadline port.Instant
	batch        *Batch // what Receive was given, while it runs
	// gatheredBytes is what Config.Refusal is told.
	gatheredBytes int
	// Room for an answer.
	parts  [][]byte
	prefix [prefixLen]byte
	block  []byte
}

// New returns a connection on which nothing has come yet.
func New(now port.Instant, config Config) *Conn {
	if config.Find != nil {
		config.Lenient = lenient
	}
	return &Conn{Conn: http2.New(now, config.Config), config: config, now: now, nextDeadline: never}
}

// never is later than all deadlines.
const never = port.Instant(1<<63 - 1)

// Kind is what an Event tells.
type Kind uint8

const (
	// Call is a whole request of a method with one message, which is Event.Data.
	Call Kind = iota
	// Opened is the beginning of a request with as many messages as its client likes.
	Opened
	// Message is one of them, and Closed says that no more will come.
	Message
	Closed
	// Broken is a message that can't be read, for the reason in Event.Err. No more will come.
	Broken
	// Plain is the beginning of a request that is no gRPC, Body a piece of its body.
	Plain
	Body
	// Aborted is a request that its client has given up.
	Aborted
	// Late is one whose deadline is over. Its client was told so.
	Late
	// Gone is the end of the connection, and of all that was under way on it: see http2.Gone.
	Gone
)

// Event is what has come over a connection.
type Event struct {
	Kind Kind
	// End says, with Plain and Body, that the client sends nothing more.
	End bool
	// Compressed says that the message is, as Request.Encoding says.
	Compressed bool
	// Request is what it is about. If the owner has ended it since the event came, as it may with
	// Call and Aborted in one batch, its ID is 0.
	Request *Request
	// Data is valid until the bytes are gone that Receive was given.
	Data []byte
	// Size is what Conn.Consumed wants back for it, unless the request is ended before. With Call
	// that was done.
	Size int
	// Trailers are those of a request that is no gRPC, with the end of its body.
	Trailers []hpack.HeaderField
	Err      *status.Status
}

// Batch is what one read has brought: see http2.Batch.
type Batch struct {
	Events []Event
	frames http2.Batch
}

// maxRetainedEvents bounds the memory that stays with a Batch.
const maxRetainedEvents = 4096

// Receive takes in what the client has sent, and the time, and replaces what is in the Batch by
// what has come of it. The events point into b.
func (c *Conn) Receive(now port.Instant, b []byte, batch *Batch) {
	if clear(batch.Events); cap(batch.Events) > maxRetainedEvents {
		batch.Events = nil
	}
	batch.Events = batch.Events[:0]
	c.now, c.batch = now, batch
	c.Conn.Receive(now, b, &batch.frames)
	for i := range batch.frames.Events {
		c.handleEvent(&batch.frames.Events[i])
	}
	if now >= c.nextDeadline {
		c.expire()
	}
	c.batch = nil
}

// Wake returns when Receive must be called at the latest, without bytes if none have come.
func (c *Conn) Wake() port.Instant { return min(c.nextDeadline, c.Conn.Wake()) }

func (c *Conn) emit(e Event) { c.batch.Events = append(c.batch.Events, e) }

func (c *Conn) handleEvent(e *http2.Event) {
	if e.Kind == http2.Gone {
		c.emit(Event{Kind: Gone})
		return
	}
	if e.Kind == http2.Begin {
		c.handleBegin(e)
		return
	}
	r := c.find(e.Stream)
	if r == nil { // it was refused here
		c.Conn.Consumed(e.Stream, len(e.Data))
		return
	}
	switch e.Kind {
	case http2.Body:
		if r.Method == nil {
			r.reader.unconsumed += len(e.Data)
			c.emit(Event{Kind: Body, End: e.End, Request: r, Data: e.Data, Size: len(e.Data)})
			return
		}
		c.read(r, e.Data, e.End)
	case http2.Trailers: // no gRPC client sends any
		if r.Method == nil {
			c.emit(Event{Kind: Body, End: true, Request: r, Trailers: e.Fields})
			return
		}
		c.read(r, nil, true)
	case http2.Aborted:
		c.abandon(r, Aborted)
	}
}

// find returns a request that the owner has not ended, or nil.
func (c *Conn) find(id http2.Stream) *Request {
	if int(id.Slot) < len(c.requests) {
		if r := c.requests[id.Slot]; r != nil && r.Stream == id {
			return r
		}
	}
	return nil
}

// abandon tells the owner that nobody waits for an answer any more, if the owner knows the request.
func (c *Conn) abandon(r *Request, kind Kind) {
	if r.delivered {
		c.emit(Event{Kind: kind, Request: r})
		return
	}
	c.Reset(r.Stream, http2.NoError)
	c.Forget(r)
}

// expire gives up requests whose deadline is over.
func (c *Conn) expire() {
	c.nextDeadline = never
	for _, r := range c.requests {
		switch {
		case r == nil || r.Deadline == 0 || !c.Answerable(r.Stream):
		case r.Deadline > c.now:
			c.nextDeadline = min(c.nextDeadline, r.Deadline)
		default:
			c.GiveUp(r.Stream, http2.Cancel)
			c.abandon(r, Late)
		}
	}
}

// Output is http2.Conn's.
func (c *Conn) Output(empty []byte) []byte {
	b := c.Conn.Output(empty)
	if empty == nil && c.Open() == 0 {
		c.requests, c.free, c.parts, c.block = nil, nil, nil, nil
	}
	return b
}

// refuse answers a request that is not served.
func (c *Conn) refuse(r *Request, httpStatus string, code codes.Code, text string) {
	c.sendStatus(r, httpStatus, status.New(code, text), nil)
	c.Forget(r)
}

// Forget is for a request that its owner has ended by the methods of http2.Conn. Its memory is used
// again. What the owner has not consumed of its body is consumed now.
func (c *Conn) Forget(r *Request) {
	if r.ID == 0 {
		return
	}
	c.Conn.Consumed(r.Stream, r.reader.held+r.reader.unconsumed)
	c.trackGathered(r, 0)
	if r.reader.gathered {
		c.config.Gatherer.Forget(r)
	}
	if c.find(r.Stream) == r {
		c.requests[r.Slot] = nil
	}
	if r.reset(); len(c.free) < maxFreeRequests {
		c.free = append(c.free, r)
	}
}

// maxFreeRequests bounds the memory that is kept for later requests.
const maxFreeRequests = 64
