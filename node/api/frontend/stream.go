package frontend

import (
	"errors"
	"io"
	"time"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/http2"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// Stream carries the bytes of one gRPC call. Unlike its Request, it is never reused, as other
// goroutines may still refer to it after Finish.
//
// Its methods never wait for the client; if one cannot proceed, the call's owner is woken later.
// The owner must call Finish exactly once, even if the client is gone.
//
// One goroutine at a time receives, and one sends. Any goroutine may call Ended and Schedule.
type Stream struct {
	conn     *Conn
	method   *Method
	deadline port.Instant
	// compressor is used in both directions. It is nil if the client does not compress.
	compressor encoding.Compressor
	owner      Waker
	hasOwner   atomic.Bool
	canceled   atomic.Bool

	// single is the request of a method without client streaming, until Receive returns it.
	single    inboundMessage
	hasSingle bool
	out       outboundMessage
	// memory is reserved for single, if it arrived in chunks.
	memory serve.Reservation
	sent   int64 // bytes of all responses
	// refused makes Finish refuse the stream, unless it has sent a response.
	refused bool

	// The connection's lock guards the rest.
	request *Request // nil after Finish
	inbox   []inboundMessage
	recvErr error // nil while more messages may arrive
	// header and trailer are the handler's metadata.
	header, trailer []hpack.HeaderField
	// headerSet forces a separate header frame, even if header is empty.
	headerSet bool
	// index is the position in Conn.streams.
	index int
	// meter is nil until a response has had to wait: see Transport.NewProgressMeter.
	meter func(buffered int64) int64
}

// inboundMessage is a request message.
type inboundMessage struct {
	data        []byte
	compressed  bool
	windowBytes int // flow-control bytes to return
}

// Method returns the method that is called.
func (s *Stream) Method() *Method { return s.method }

// Request returns the request, which is valid until Finish.
func (s *Stream) Request() *Request { return s.request }

// Own sets the owner, which Wake notifies.
func (s *Stream) Own(w Waker) {
	s.owner = w
	s.hasOwner.Store(true)
}

// Wake implements Waker. An owner that is not set yet needs no wakeup, as it checks when it starts.
func (s *Stream) Wake() {
	if s.hasOwner.Load() {
		s.owner.Wake()
	}
}

// Field returns the first value of a field of the request's header, until Finish. Large metadata
// that the API does not read may be dropped.
func (s *Stream) Field(name string) string {
	v, _ := s.request.Field(name)
	return v
}

// Copies returns how many extra copies of a response the stream holds (call.Caller.Copies). A
// compressed response is buffered whole, and its buffer grows by doubling.
func (s *Stream) Copies() int64 {
	if s.compressor != nil {
		return 2
	}
	return 0
}

// Schedule schedules a task. Client-streaming calls have low priority, as one write may wake
// thousands of watches.
func (s *Stream) Schedule(t Task) { s.conn.transport.Schedule(t, s.method.SingleRequest) }

// Ended returns an error once the call is canceled or has timed out. It implements
// core.Cancellation. It reads the clock, as timers are late after a pause.
func (s *Stream) Ended() error {
	switch {
	case s.deadline != 0 && s.deadline <= s.conn.transport.Now():
		return call.ErrClientDeadline
	case s.canceled.Load():
		return call.ErrClientGone
	}
	return nil
}

// TimeLeft returns the time until the client's deadline, or 0 if there is none.
func (s *Stream) TimeLeft() time.Duration {
	if s.deadline == 0 {
		return 0
	}
	return max(s.deadline.Sub(s.conn.transport.Now()), 1)
}

func (s *Stream) handleEvent(e *Event) {
	switch e.Kind {
	case streamMessage:
		s.inbox = append(s.inbox, inboundMessage{e.Data, e.compressed, e.Size})
		if len(s.inbox) > 1 {
			return // the owner was already woken
		}
	case halfClosed:
		s.recvErr = io.EOF
	case badMessage:
		s.recvErr = e.err.Err()
	case Aborted, deadlineExceeded:
		s.canceled.Store(true)
	}
	s.Wake()
}

// Receive returns the client's next message, or false if none has arrived. After the last one it
// returns io.EOF. The client can send at most one window ahead of Receive. The caller owns the
// message.
func (s *Stream) Receive() (message []byte, ok bool, err error) {
	msg, ok, err := s.receiveRaw()
	if msg.compressed {
		msg.data, err = s.decompress(msg.data, int64(s.conn.config.MaxMessage))
	}
	return msg.data, ok && err == nil, err
}

// receiveRaw is Receive without decompression.
func (s *Stream) receiveRaw() (msg inboundMessage, ok bool, _ error) {
	if !s.hasSingle {
		return s.dequeue()
	}
	msg = s.single
	s.single = inboundMessage{}
	s.hasSingle = false
	return msg, true, nil
}

// TakeMemory transfers the request's reservation to the caller. Otherwise Finish releases it.
func (s *Stream) TakeMemory() serve.Reservation { return s.memory.Take() }

// Progress returns a byte count that grows while the client reads: see http2.Conn.Progress. blocked
// is always true: a stalled Push waits only for the client.
func (s *Stream) Progress() (sent int64, blocked bool) {
	s.conn.transport.Lock()
	defer s.conn.transport.Unlock()
	if s.request == nil {
		return s.sent, true
	}
	if s.meter == nil {
		s.meter = s.conn.transport.NewProgressMeter()
	}
	return s.meter(s.conn.Progress(s.request.Stream)), true
}

func (s *Stream) dequeue() (msg inboundMessage, ok bool, _ error) {
	s.conn.transport.Lock()
	defer s.conn.transport.Unlock()
	if len(s.inbox) == 0 {
		s.inbox = nil
		return msg, false, s.recvErr
	}
	msg, s.inbox[0], s.inbox = s.inbox[0], msg, s.inbox[1:]
	s.conn.releaseMessage(s.request, len(msg.data))
	s.conn.Consumed(s.request.Stream, msg.windowBytes)
	return msg, true, nil
}

// DecodeError converts a decoding error to a status error. It returns nil for nil.
func DecodeError(err error) error {
	if err == nil {
		return nil
	}
	return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
}

// Finish ends the call with a status, where nil is success, and releases its resources.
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
	if refuse {
		c.Drop(s.request, http2.RefusedStream)
	} else {
		c.finish(s.request, st, s.trailer)
	}
	s.request = nil
	s.inbox = nil
	s.recvErr = io.EOF
	c.remove(s)
	wasLastCall := c.closed && len(c.streams) == 0
	c.transport.Unlock()
	if wasLastCall {
		s.Flush() // the transport may be waiting for this
	}
}

// retryable reports whether a read should end with REFUSED_STREAM, which clients report as
// Unavailable. They would report a status in mid-message as an unexpected EOF. Also, clientv3 never
// retries a RangeStream, but gRPC retries a refused one at the next member.
func (s *Stream) retryable(st *status.Status) bool {
	if s.out.message.remaining > 0 {
		return errors.Is(st.Err(), serve.ErrStalled)
	}
	return s.sent == 0 && (s.refused || s.method.Path == serve.RangeStream.Path) &&
		errors.Is(st.Err(), core.ErrNotProposable)
}

// AddHeader adds fields to the response header, and sends it if send is set. It returns false if it
// is too late.
func (s *Stream) AddHeader(fields []hpack.HeaderField, send bool) bool {
	s.conn.transport.Lock()
	defer s.conn.transport.Unlock()
	if s.request == nil || s.request.headerSent {
		return false
	}
	s.header = append(s.header, fields...)
	s.headerSet = true
	if send {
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

// Flush writes the output that was pushed outside a Task.
func (s *Stream) Flush() { s.conn.transport.Flush() }
