package rpc

import (
	"encoding/binary"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/http2"
)

// prefixLen stand before each message: whether it is compressed, and its length.
const prefixLen = 5

// messageReader is what has come of a request's messages.
type messageReader struct {
	prefix     [prefixLen]byte
	prefixRead int    // bytes of the prefix; 0: no message has begun
	size       int    // of the message
	message    []byte // what has come of it, if it did not come in one piece
	// held are bytes of a message that is not whole, or of what nobody reads, for which the client's
	// windows were not opened again. That is done at once, or no message could be larger than a
	// window, and many that come side by side could wait for each other. But a client is not to send
	// more messages than the owner deals with. So it waits while the owner owes something.
	held         int
	countedBytes int // in Conn.gathered
	unconsumed   int // bytes of messages that the owner knows of, and has not consumed
	// A single message is there, and waits for the end of the body.
	awaitingEnd, compressed bool
	done                    bool // nothing more is read
	gathered                bool // Config.Gatherer knows the request
}

// read takes in a piece of a gRPC request's body. A message that comes in one piece is not copied.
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
			message := b[:missing:missing]
			b = b[missing:]
			c.completeMessage(r, message, len(b), end)
			continue
		}
		n := min(missing, len(b))
		reserved, refusal := c.gather(r)
		if refusal == nil {
			m.appendChunk(b[:n], reserved)
			refusal = c.checkRefusal(r)
		}
		if refusal != nil {
			c.failRead(r, refusal)
			return
		}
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

func (c *Conn) gather(r *Request) (reserved bool, refusal *status.Status) {
	if !r.Method.Single || c.config.Gatherer == nil {
		return true, nil
	}
	r.reader.gathered = true
	return c.config.Gatherer.Gather(r, len(r.reader.message), r.reader.size)
}

// growthFactor is the factor by which the room for a message grows. A client that only announces a large
// message gets no room for it.
const growthFactor = 4

// appendChunk appends a piece of the message. The last room fits it exactly, and those before it take a
// third of that in all.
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

// validatePrefix says why a message that begins like this is not read.
func (c *Conn) validatePrefix(r *Request) *status.Status {
	m := &r.reader
	size := binary.BigEndian.Uint32(m.prefix[1:])
	switch {
	case r.Method.Single && m.awaitingEnd:
		return status.New(codes.Internal, "cardinality violation: received multiple request messages for non-client-streaming RPC")
	case uint64(size) > uint64(c.config.MaxMessage):
		return status.Newf(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d)", size, c.config.MaxMessage)
	case m.prefix[0] > 1:
		return status.Newf(codes.Internal, "grpc: received unexpected payload format %d", m.prefix[0])
	case m.prefix[0] == 1 && r.Encoding == "":
		return status.New(codes.Internal, "grpc: compressed flag set with identity or empty encoding")
	}
	return nil
}

// completeMessage takes a whole message, behind which so many bytes have come already. end says that these
// are the last.
func (c *Conn) completeMessage(r *Request, message []byte, trailing int, end bool) {
	m := &r.reader
	m.prefixRead = 0
	m.compressed = m.prefix[0] == 1
	switch {
	case !r.Method.Single:
		size := m.held - trailing
		c.emit(Event{Kind: Message, Request: r, Data: message, Compressed: m.compressed, Size: size})
		m.unconsumed += size
		m.held, m.message = trailing, nil
	case r.Method.Unary, end && trailing == 0:
		c.emitCall(r, message)
	default: // the end comes by another frame
		m.awaitingEnd = true
		if len(m.message) == 0 {
			m.message = append(m.message, message...)
		}
	}
}

// emitCall tells the owner of a request with one message.
func (c *Conn) emitCall(r *Request, message []byte) {
	c.consumeHeld(r)
	c.trackGathered(r, 0)
	r.delivered, r.reader.done, r.reader.message = true, true, nil
	c.emit(Event{Kind: Call, Request: r, Data: message, Compressed: r.reader.compressed})
}

// handleEndStream is the end of what the client sends.
func (c *Conn) handleEndStream(r *Request) {
	switch m := &r.reader; {
	case m.prefixRead > 0:
		c.failRead(r, status.New(codes.Internal, "unexpected EOF"))
	case !r.Method.Single:
		m.done = true
		c.emit(Event{Kind: Closed, Request: r})
	case m.awaitingEnd:
		c.emitCall(r, m.message)
	default:
		c.failRead(r, status.New(codes.Internal,
			"cardinality violation: received no request message from non-client-streaming RPC"))
	}
}

// failRead ends the reading of a request, as what has come can't be read.
func (c *Conn) failRead(r *Request, st *status.Status) {
	c.consumeHeld(r)
	r.reader.done = true
	if r.delivered {
		c.emit(Event{Kind: Broken, Request: r, Err: st})
		return
	}
	c.refuse(r, "200", st.Code(), st.Message())
}

func (c *Conn) consumeHeld(r *Request) {
	c.Conn.Consumed(r.Stream, r.reader.held)
	r.reader.held = 0
}

// Consumed lets the client send more, once the owner has dealt with so many bytes of what it was told
// of. For a request that has ended, that was done.
func (c *Conn) Consumed(id http2.Stream, n int) {
	r := c.find(id)
	if r == nil {
		return
	}
	m := &r.reader
	n = min(n, m.unconsumed)
	if m.unconsumed -= n; m.unconsumed == 0 {
		n += m.held
		m.held = 0
	}
	c.Conn.Consumed(id, n)
}
