package frontend

import (
	"bytes"
	"errors"
	"io"
	"time"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/node/serve"
)

// Stream is the bytes of one gRPC call. None of its methods waits. Where one can't go on, the call's
// owner is woken later. The owner ends it once, by Finish, also after the client has gone.
//
// One goroutine at a time receives, and one sends. Any may call Ended and Soon.
type Stream struct {
	conn     *Conn
	method   *rpc.Method
	deadline port.Instant
	// compressor is for both directions; nil: the client does not compress.
	compressor encoding.Compressor
	owner      Waker
	hasOwner   atomic.Bool // owner is set
	canceled   atomic.Bool

	// single is the message of a method that takes one, until it is taken.
	single    inboundMessage
	hasSingle bool
	out       outboundMessage
	// memory is reserved for that message, if it came in pieces.
	memory serve.Reservation
	sent   int64 // bytes of all responses

	// The connection's lock guards the rest.
	request *rpc.Request // nil: the call is over
	inbox   []inboundMessage
	recvErr error // why no more messages come; nil: some may
	// header and trailer are what a handler has to say there.
	header, trailer []hpack.HeaderField
	// A header that was set is sent by itself, even if nothing of it may be said.
	headerSet, headerSent bool
	// index is its position in Conn.streams.
	index int
}

// inboundMessage is a message of the client's.
type inboundMessage struct {
	data        []byte
	compressed  bool
	windowBytes int // bytes of the client's window
}

// Method returns the method that is called.
func (s *Stream) Method() *rpc.Method { return s.method }

// Request returns the request, which is valid until Finish.
func (s *Stream) Request() *rpc.Request { return s.request }

// Retain copies a single message, so that it outlives the bytes given to Conn.Receive.
func (s *Stream) Retain() { s.single.data = bytes.Clone(s.single.data) }

// Own names who is woken.
func (s *Stream) Own(w Waker) {
	s.owner = w
	s.hasOwner.Store(true)
}

// Wake implements Waker: it wakes the owner. One that has not begun yet will look by itself.
func (s *Stream) Wake() {
	if s.hasOwner.Load() {
		s.owner.Wake()
	}
}

// Field returns the first value of a field of the request's header, until Finish.
func (s *Stream) Field(name string) string {
	v, _ := s.request.Field(name)
	return v
}

// Copies returns call.Caller.Copies. A compressed response is buffered whole, and its buffer grows
// by doubling.
func (s *Stream) Copies() int64 {
	if s.compressor != nil {
		return 2
	}
	return 0
}

// Soon schedules a task. Those of watches come last, as thousands may follow one write.
func (s *Stream) Soon(t Task) { s.conn.transport.Soon(t, s.method.Single) }

// Ended implements node.Patience. It reads the clock, as timers are late after a pause.
func (s *Stream) Ended() error {
	switch {
	case s.deadline != 0 && s.deadline <= s.conn.transport.Now():
		return call.ErrClientLate
	case s.canceled.Load():
		return call.ErrClientGone
	}
	return nil
}

// TimeLeft implements call.Timed.
func (s *Stream) TimeLeft() time.Duration {
	if s.deadline == 0 {
		return 0
	}
	return max(s.deadline.Sub(s.conn.transport.Now()), 1)
}

func (s *Stream) handleEvent(e *rpc.Event) {
	switch e.Kind {
	case rpc.Message:
		s.inbox = append(s.inbox, inboundMessage{bytes.Clone(e.Data), e.Compressed, e.Size})
		if len(s.inbox) > 1 {
			return // the owner knows that there is more
		}
	case rpc.Closed:
		s.recvErr = io.EOF
	case rpc.Broken:
		s.recvErr = e.Err.Err()
	case rpc.Aborted, rpc.Late:
		s.canceled.Store(true)
	}
	s.Wake()
}

// Receive returns the client's next message. False: none has come yet. After the last one the error
// is io.EOF. The client can send no more than its window beyond what was taken here.
func (s *Stream) Receive() (message []byte, ok bool, err error) {
	msg := s.single
	if s.hasSingle {
		s.single, s.hasSingle = inboundMessage{}, false
	} else if msg, ok, err = s.dequeue(); !ok {
		return nil, false, err
	}
	if msg.compressed {
		msg.data, err = s.decompress(msg.data)
	}
	return msg.data, err == nil, err
}

// TakeMemory hands over what is reserved for the call's request. Otherwise Finish releases it.
func (s *Stream) TakeMemory() serve.Reservation { return s.memory.Take() }

// Progress returns how many bytes of responses have entered the connection's output.
func (s *Stream) Progress() (sent int64, blocked bool) { return s.sent, true }

func (s *Stream) dequeue() (msg inboundMessage, ok bool, _ error) {
	s.conn.transport.Lock()
	defer s.conn.transport.Unlock()
	if len(s.inbox) == 0 {
		s.inbox = nil
		return msg, false, s.recvErr
	}
	msg, s.inbox[0], s.inbox = s.inbox[0], msg, s.inbox[1:]
	s.conn.RPC.Consumed(s.request.Stream, msg.windowBytes)
	return msg, true, nil
}

func (s *Stream) decompress(b []byte) ([]byte, error) {
	limit := s.conn.maxMessage
	r, err := s.compressor.Decompress(bytes.NewReader(b))
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: failed to decompress the message: %v", err)
	}
	data, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: failed to read decompressed data: %v", err)
	}
	if len(data) > limit {
		return nil, status.Errorf(codes.ResourceExhausted, "grpc: received message after decompression larger than max %d", limit)
	}
	return data, nil
}

// Unreadable is the status for a message that can't be decoded; nil where err is.
func Unreadable(err error) error {
	if err == nil {
		return nil
	}
	return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
}

// Finish ends the call with a status; nil is success. It gives back all that the call has here.
func (s *Stream) Finish(st *status.Status) {
	refuse := s.retryable(st)
	s.out.message.Free()
	s.out = outboundMessage{}
	s.memory.Release()
	c := s.conn
	c.transport.Lock()
	if s.headerSet {
		s.sendHeader()
	}
	delete(c.blocked, s.request.Stream)
	s.request.Owner = nil
	if refuse {
		c.RPC.Drop(s.request, http2.RefusedStream)
	} else {
		c.RPC.Finish(s.request, st, s.trailer)
	}
	s.request, s.inbox, s.recvErr = nil, nil, io.EOF
	c.remove(s)
	last := c.closed && len(c.streams) == 0
	if c.transport.Unlock(); last {
		s.Flush() // the transport may be waiting for this
	}
}

// retryable reports whether a read ends with REFUSED_STREAM, which clients report as Unavailable.
// They would take a status within a message for an unexpected EOF. And clientv3 never retries a
// RangeStream, but gRPC itself sends a refused one to the next member.
func (s *Stream) retryable(st *status.Status) bool {
	if s.out.message.remaining > 0 {
		return errors.Is(st.Err(), serve.ErrStalled)
	}
	return s.sent == 0 && s.method.Path == serve.RangeStream.Path &&
		errors.Is(st.Err(), node.ErrElsewhere)
}

// AddHeader adds fields to the response's header, and with send sends it. False means too late.
func (s *Stream) AddHeader(fields []hpack.HeaderField, send bool) bool {
	s.conn.transport.Lock()
	defer s.conn.transport.Unlock()
	if s.headerSent || s.request == nil {
		return false
	}
	if s.header, s.headerSet = append(s.header, fields...), true; send {
		s.sendHeader()
	}
	return true
}

// AddTrailer adds fields to the response's trailer.
func (s *Stream) AddTrailer(fields []hpack.HeaderField) {
	s.conn.transport.Lock()
	defer s.conn.transport.Unlock()
	s.trailer = append(s.trailer, fields...)
}

// Flush writes what was pushed outside of a Task.
func (s *Stream) Flush() { s.conn.transport.Flush() }
