package frontend

import (
	"bytes"
	"encoding/binary"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/http2"
)

// prefixLen is the size of a message's prefix: the compression flag and the length.
const prefixLen = 5

// messageReader reassembles the messages of a request.
type messageReader struct {
	prefix     [prefixLen]byte
	prefixRead int    // 0 between messages
	size       int    // of the current message
	message    []byte // the chunks so far, if the message is split
	// held counts the bytes of an incomplete or discarded message that are not yet returned to the
	// client's windows. Normally they are returned at once: otherwise no message could exceed a
	// window, and concurrent messages could deadlock. For backpressure, they are held while
	// unconsumed is not 0.
	held       int
	unconsumed int // bytes of delivered messages that the owner has not consumed
	// awaitingEnd is set if a SingleRequest method's message is complete, but the body has not
	// ended.
	awaitingEnd, compressed bool
	done                    bool // further input is discarded
}

// read processes a chunk of a gRPC request body. b is borrowed from the transport, which reuses
// it for other connections. So every message is copied here, and no other code need copy one.
func (c *Conn) read(r *Request, b []byte, end bool) {
	m := &r.reader
	m.held += len(b)
	for len(b) > 0 && !m.done {
		if m.prefixRead < prefixLen {
			n := copy(m.prefix[m.prefixRead:], b)
			m.prefixRead += n
			if b = b[n:]; m.prefixRead < prefixLen {
				break
			}
			if st := c.validatePrefix(r); st != nil {
				c.failRead(r, st)
				return
			}
			m.size = int(binary.BigEndian.Uint32(m.prefix[1:]))
		}
		missing := m.size - len(m.message)
		if len(m.message) == 0 && len(b) >= missing {
			message := bytes.Clone(b[:missing])
			b = b[missing:]
			c.completeMessage(r, message, len(b), end)
			continue
		}
		n := min(missing, len(b))
		reserved, refusal := c.reserveUpload(r, len(m.message), m.size)
		if refusal != nil {
			c.failRead(r, refusal)
			return
		}
		m.appendChunk(b[:n], reserved)
		if b = b[n:]; len(m.message) == m.size {
			c.completeMessage(r, m.message, len(b), end)
		}
	}
	switch {
	case m.done:
		c.consumeHeld(r)
	case end:
		c.handleEndStream(r)
	case m.unconsumed == 0:
		c.consumeHeld(r)
	}
}

// growthFactor is the growth of a message buffer. A length prefix alone cannot cause a large
// allocation.
const growthFactor = 4

// appendChunk appends to the message. The final buffer fits it exactly, and the earlier ones total
// a third of that.
func (m *messageReader) appendChunk(chunk []byte, reserved bool) {
	if need := len(m.message) + len(chunk); reserved && need > cap(m.message) {
		capacity := m.size
		for capacity/growthFactor >= need {
			capacity /= growthFactor
		}
		m.message = append(make([]byte, 0, capacity), m.message...)
	}
	m.message = append(m.message, chunk...)
}

// validatePrefix returns an error status if the message must not be read.
func (c *Conn) validatePrefix(r *Request) *status.Status {
	m := &r.reader
	size := binary.BigEndian.Uint32(m.prefix[1:])
	switch {
	case r.Method.SingleRequest && m.awaitingEnd:
		return status.New(codes.Internal, "cardinality violation: received multiple request messages for non-client-streaming RPC")
	case uint64(size) > uint64(c.config.MaxMessage):
		return status.Newf(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d)", size, c.config.MaxMessage)
	case m.prefix[0] > 1:
		return status.Newf(codes.Internal, "grpc: received unexpected payload format %d", m.prefix[0])
	case m.prefix[0] == 1 && r.Encoding == "":
		return status.New(codes.Internal, "grpc: compressed flag set with identity or empty encoding")
	case !r.Method.SingleRequest:
		return c.admitMessage(r, int(size))
	}
	return nil
}

// completeMessage handles a complete message. trailing is the number of bytes received after it,
// and end reports whether they end the body.
func (c *Conn) completeMessage(r *Request, message []byte, trailing int, end bool) {
	m := &r.reader
	m.prefixRead = 0
	m.compressed = m.prefix[0] == 1
	switch {
	case !r.Method.SingleRequest:
		size := m.held - trailing
		c.emit(Event{Kind: streamMessage, Request: r, Data: message, compressed: m.compressed, Size: size})
		m.unconsumed += size
		m.held = trailing
		m.message = nil
	case r.Method.Unary, end && trailing == 0:
		c.emitCall(r, message)
	default: // END_STREAM is in a later frame
		m.awaitingEnd = true
		m.message = message
	}
}

// emitCall delivers a request to a SingleRequest method.
func (c *Conn) emitCall(r *Request, message []byte) {
	c.consumeHeld(r)
	r.delivered = true
	r.reader.done = true
	r.reader.message = nil
	c.emit(Event{Kind: wholeRequest, Request: r, Data: message, compressed: r.reader.compressed})
}

// handleEndStream handles the client's half-close.
func (c *Conn) handleEndStream(r *Request) {
	switch m := &r.reader; {
	case m.prefixRead > 0:
		c.failRead(r, status.New(codes.Internal, "unexpected EOF"))
	case !r.Method.SingleRequest:
		m.done = true
		c.emit(Event{Kind: halfClosed, Request: r})
	case m.awaitingEnd:
		c.emitCall(r, m.message)
	default:
		c.failRead(r, status.New(codes.Internal,
			"cardinality violation: received no request message from non-client-streaming RPC"))
	}
}

// failRead stops reading a request after invalid input.
func (c *Conn) failRead(r *Request, st *status.Status) {
	c.consumeHeld(r)
	r.reader.done = true
	if r.delivered {
		c.emit(Event{Kind: badMessage, Request: r, err: st})
		return
	}
	c.refuse(r, "200", st.Code(), st.Message())
}

func (c *Conn) consumeHeld(r *Request) {
	c.Conn.Consumed(r.Stream, r.reader.held)
	r.reader.held = 0
}

// Consumed returns n processed bytes to the client's flow-control windows. It does nothing for a
// request that has ended.
func (c *Conn) Consumed(id http2.Stream, n int) {
	r := c.find(id)
	if r == nil {
		return
	}
	m := &r.reader
	n = min(n, m.unconsumed)
	m.unconsumed -= n
	if m.unconsumed == 0 {
		n += m.held
		m.held = 0
	}
	c.Conn.Consumed(id, n)
}
