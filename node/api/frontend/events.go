package frontend

import (
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/http2"
	"github.com/detcd/detcd/node/port"
)

// never is later than all deadlines.
const never = port.Instant(1<<63 - 1)

// EventKind is the type of an Event.
type EventKind uint8

const (
	// Plain is the start of a non-gRPC request, and Body is a chunk of its body.
	Plain EventKind = iota
	Body
	// Aborted is a request that its client has canceled.
	Aborted

	// The other kinds do not leave this package.

	// wholeRequest is a complete request to a SingleRequest method. Its message is Event.Data.
	wholeRequest
	// streamOpened is the start of a client-streaming request.
	streamOpened
	// streamMessage is a message of such a request, and halfClosed is its end.
	streamMessage
	halfClosed
	// badMessage is an unreadable message, which is the last. Event.err has the cause.
	badMessage
	// deadlineExceeded is a request that has exceeded its deadline. Its stream is already reset.
	deadlineExceeded
	// connClosed is the end of the connection and all its requests. See http2.ConnClosed.
	connClosed
)

// Event is an input event on a connection.
type Event struct {
	Kind EventKind
	// End marks the client's half-close, for Plain and Body.
	End bool
	// compressed is set if the message is compressed with Request.Encoding.
	compressed bool
	// Request has ID 0 if the owner has ended it since the event, as can happen with two events
	// in one batch.
	Request *Request
	// Data of a Body is valid only as long as the input of Receive. That of a message is a copy.
	Data []byte
	// Size is the amount to pass to Conn.Consumed, unless the request ends first.
	Size int
	// Trailers accompany the last Body event of a non-gRPC request.
	Trailers []hpack.HeaderField
	err      *status.Status
}

// maxRetainedEvents limits the capacity that a Batch keeps between reads.
var maxRetainedEvents = mark.NewThreshold("rpc.maxRetainedEvents", 1, 4096)

// parse replaces the events of batch with those of the client's bytes, at time now. Only Body
// events alias b. They are handled afterwards, so a call that is reset in the same read never runs.
func (c *Conn) parse(now port.Instant, b []byte, batch *Batch) {
	clear(batch.events)
	if cap(batch.events) > maxRetainedEvents.Get() {
		batch.events = nil
	}
	batch.events = batch.events[:0]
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
func (c *Conn) Wake() port.Instant { return min(c.nextDeadline, c.Conn.Wake()) }

func (c *Conn) emit(e Event) { c.batch.events = append(c.batch.events, e) }

func (c *Conn) handleEvent(e *http2.Event) {
	if e.Kind == http2.ConnClosed {
		c.emit(Event{Kind: connClosed})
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

// abandon notifies the owner that the client expects no response. If the owner has not seen the
// request, abandon ends it.
func (c *Conn) abandon(r *Request, kind EventKind) {
	if r.delivered {
		c.emit(Event{Kind: kind, Request: r})
		return
	}
	c.Reset(r.Stream, http2.NoError)
	c.Forget(r)
}

// expire resets the requests that have exceeded their deadline.
func (c *Conn) expire() {
	c.nextDeadline = never
	for _, r := range c.requests {
		switch {
		case r == nil || r.Deadline == 0 || !c.AwaitsResponse(r.Stream):
		case r.Deadline > c.now:
			c.nextDeadline = min(c.nextDeadline, r.Deadline)
		default:
			c.Abort(r.Stream, http2.Cancel)
			c.abandon(r, deadlineExceeded)
		}
	}
}

// refuse ends a request with an error, without involving the owner.
func (c *Conn) refuse(r *Request, httpStatus string, code codes.Code, text string) {
	c.sendStatus(r, httpStatus, status.New(code, text), nil)
	c.Forget(r)
}

// Forget recycles a request that its owner has ended with the methods of http2.Conn. It consumes
// the rest of the body.
func (c *Conn) Forget(r *Request) {
	if r.ID == 0 {
		return
	}
	c.Conn.Consumed(r.Stream, r.reader.held+r.reader.unconsumed)
	c.releaseInput(r)
	if r.upload != nil {
		r.upload.release()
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
