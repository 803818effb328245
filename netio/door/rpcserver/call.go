package rpcserver

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync/atomic"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/node/serve"
)

// Call is the bytes of one gRPC call. None of its methods waits. Where one can't go on, the call's
// owner is woken later. The owner ends it once, by Finish, also after the client has gone.
//
// One goroutine at a time receives, and one sends. Any may call Err and Soon.
type Call struct {
	conn     *conn
	method   *method
	deadline port.Instant
	// compressor is for both directions; nil: the client does not compress.
	compressor encoding.Compressor
	owner      Waker
	owned      atomic.Bool // owner is set
	gone       atomic.Bool

	// only is the message of a method that takes one, until it is taken.
	only    received
	hasOnly bool
	out     sending
	// memory is reserved for that message, if it came in pieces.
	memory serve.Reservation
	sent   int64 // bytes of all answers

	// The connection's lock guards the rest.
	request *rpc.Request // nil: the call is over
	inbox   []received
	closed  error // why no more messages come; nil: some may
	// header and trailer are what a handler has to say there.
	header, trailer []hpack.HeaderField
	// A header that was set is sent by itself, even if nothing of it may be said.
	headerSet, headed bool
	// slot is its place in conn.calls.
	slot int
}

// Waker is told that something has changed. It must not block.
type Waker interface{ Wake() }

// received is a message of the client's.
type received struct {
	data       []byte
	compressed bool
	held       int // bytes of the client's window
}

// Method is what Server.Divert was given.
func (c *Call) Method() any { return c.method.diverted }

// Own names who is woken.
func (c *Call) Own(w Waker) {
	c.owner = w
	c.owned.Store(true)
}

// Wake implements Waker: it wakes the owner. One that has not begun yet will look by itself.
func (c *Call) Wake() {
	if c.owned.Load() {
		c.owner.Wake()
	}
}

// Field returns the first value of a field of the request's header, until Finish.
func (c *Call) Field(name string) string {
	v, _ := c.request.Field(name)
	return v
}

// Peer is who is on the other side.
func (c *Call) Peer() *Peer { return &c.conn.peer }

// Compresses says that messages are compressed. That takes time, and an answer is in memory whole.
func (c *Call) Compresses() bool { return c.compressor != nil }

// Soon has t run by whoever writes to the client next. What t sends leaves when it returns. Tasks
// of streams come after those of other calls: thousands may watch what one client has written.
func (c *Call) Soon(t Task) {
	when := withCalls
	if !c.method.Single {
		when = afterCalls
	}
	if c.conn.tasks.add(t, when) {
		c.conn.server.writers.add(c.conn, when)
	}
}

// Hold has nobody woken for what Call.Soon leaves, until Release is called.
func (s *Server) Hold() { s.writers.hold() }

// Release ends Hold. As long as free says that the caller has nothing else to do, it runs such tasks
// itself; the rest is for others. It does not wait for clients.
func (s *Server) Release(free func() bool) { s.writers.help(free) }

// Err says why the client waits for an answer no longer, as a context does; nil: it waits. It looks
// at the clock: after the process has stood still, no timer may have gone off yet.
func (c *Call) Err() error {
	switch {
	case c.deadline != 0 && c.deadline <= c.conn.server.now():
		return context.DeadlineExceeded
	case c.gone.Load():
		return context.Canceled
	}
	return nil
}

// take implements owner.
func (c *Call) take(e *rpc.Event) {
	switch e.Kind {
	case rpc.Message:
		c.inbox = append(c.inbox, received{bytes.Clone(e.Data), e.Compressed, e.Size})
	case rpc.Closed:
		c.closed = io.EOF
	case rpc.Broken:
		c.closed = e.Err.Err()
	case rpc.Aborted, rpc.Late:
		c.gone.Store(true)
	}
	c.Wake()
}

// Receive returns the client's next message. False: none has come yet. After the last one the error
// is io.EOF. The client can send no more than its window beyond what was taken here.
func (c *Call) Receive() (message []byte, came bool, err error) {
	got := c.only
	if c.hasOnly {
		c.only, c.hasOnly = received{}, false
	} else if got, came, err = c.next(); !came {
		return nil, false, err
	}
	if got.compressed {
		got.data, err = c.decompress(got.data)
	}
	return got.data, err == nil, err
}

// TakeMemory hands over what is reserved for the call's request. Otherwise Finish releases it.
func (c *Call) TakeMemory() serve.Reservation { return c.memory.Take() }

// Progress returns how many bytes of answers have entered the connection's output.
func (c *Call) Progress() (sent int64, blocked bool) { return c.sent, true }

func (c *Call) next() (got received, came bool, _ error) {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if len(c.inbox) == 0 {
		c.inbox = nil
		return got, false, c.closed
	}
	got, c.inbox[0], c.inbox = c.inbox[0], got, c.inbox[1:]
	c.conn.rpc.Consumed(c.request.Stream, got.held)
	return got, true, nil
}

func (c *Call) decompress(b []byte) ([]byte, error) {
	most := c.conn.server.config.MaxMessage
	r, err := c.compressor.Decompress(bytes.NewReader(b))
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: failed to decompress the message: %v", err)
	}
	all, err := io.ReadAll(io.LimitReader(r, int64(most)+1))
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: failed to read decompressed data: %v", err)
	}
	if len(all) > most {
		return nil, status.Errorf(codes.ResourceExhausted, "grpc: received message after decompression larger than max %d", most)
	}
	return all, nil
}

// Unreadable is the status for a message that can't be decoded; nil where err is.
func Unreadable(err error) error {
	if err == nil {
		return nil
	}
	return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
}

// Finish ends the call with a status; nil is success. It gives back all that the call has here.
func (c *Call) Finish(s *status.Status) {
	// gRPC clients report a status within a message as an unexpected EOF, which they do not retry.
	cut := c.out.message.left > 0 && errors.Is(s.Err(), serve.ErrStalled)
	c.out.message.Free()
	c.out = sending{}
	c.memory.Release()
	n := c.conn
	n.mu.Lock()
	defer n.mu.Unlock()
	if c.headerSet {
		c.beginAnswer()
	}
	delete(n.waiting, c.request.Stream)
	c.request.Owner = nil
	if cut {
		n.rpc.Drop(c.request, http2.RefusedStream)
	} else {
		n.rpc.Finish(c.request, s, c.trailer)
	}
	n.arrivals.refuseDue()
	c.request, c.inbox, c.closed = nil, nil, io.EOF
	n.forget(c)
}

// Flush sends what was answered outside of Config.Begin and of a Task.
func (c *Call) Flush() { c.conn.send(false) }
