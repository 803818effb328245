package rpc

import (
	"encoding/binary"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/http2"
)

// prefixBytes stand before each message: whether it is compressed, and its length.
const prefixBytes = 5

// reading is what has come of a request's messages.
type reading struct {
	prefix  [prefixBytes]byte
	have    int    // bytes of the prefix; 0: no message has begun
	size    int    // of the message
	message []byte // what has come of it, if it did not come in one piece
	// held are bytes of a message that is not whole, or of what nobody reads, for which the client's
	// windows were not opened again. That is done at once, or no message could be larger than a
	// window, and many that come side by side could wait for each other. But a client is not to send
	// more messages than the owner deals with. So it waits while the owner owes something.
	held    int
	counted int // in Conn.gathered
	owed    int // bytes of messages that the owner knows of, and has not consumed
	// A single message is there, and waits for the end of the body.
	whole, compressed bool
	over              bool // nothing more is read
	gathered          bool // Config.Gatherer knows the request
}

// read takes in a piece of a gRPC request's body. A message that comes in one piece is not copied.
func (c *Conn) read(r *Request, b []byte, end bool) {
	m := &r.reading
	m.held += len(b)
	for len(b) > 0 && !m.over {
		if m.have < prefixBytes {
			n := copy(m.prefix[m.have:], b)
			m.have += n
			if b = b[n:]; m.have < prefixBytes {
				break
			}
			if wrong := c.wrong(r); wrong != nil {
				c.broken(r, wrong)
				return
			}
			m.size = int(binary.BigEndian.Uint32(m.prefix[1:]))
		}
		missing := m.size - len(m.message)
		if len(m.message) == 0 && len(b) >= missing {
			message := b[:missing:missing]
			b = b[missing:]
			c.complete(r, message, len(b), end)
			continue
		}
		n := min(missing, len(b))
		reserved, refusal := c.gather(r)
		if refusal == nil {
			m.add(b[:n], reserved)
			refusal = c.askRefusal(r)
		}
		if refusal != nil {
			c.broken(r, refusal)
			return
		}
		if b = b[n:]; len(m.message) == m.size {
			c.complete(r, m.message, len(b), end)
		}
	}
	switch {
	case m.over:
		c.consume(r)
	case end:
		c.ended(r)
	case m.owed == 0:
		c.consume(r)
	}
}

func (c *Conn) gather(r *Request) (reserved bool, refusal *status.Status) {
	if !r.Method.Single || c.config.Gatherer == nil {
		return true, nil
	}
	r.reading.gathered = true
	return c.config.Gatherer.Gather(r, len(r.reading.message), r.reading.size)
}

// growth is the factor by which the room for a message grows. A client that only announces a large
// message gets no room for it.
const growth = 4

// add appends a piece of the message. The last room fits it exactly, and those before it take a
// third of that in all.
func (m *reading) add(piece []byte, reserved bool) {
	if need := len(m.message) + len(piece); reserved && need > cap(m.message) {
		room := m.size
		for room/growth >= need {
			room /= growth
		}
		m.message = append(make([]byte, 0, room), m.message...)
	}
	m.message = append(m.message, piece...)
}

// wrong says why a message that begins like this is not read.
func (c *Conn) wrong(r *Request) *status.Status {
	m := &r.reading
	size := binary.BigEndian.Uint32(m.prefix[1:])
	switch {
	case r.Method.Single && m.whole:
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

// complete takes a whole message, behind which so many bytes have come already. end says that these
// are the last.
func (c *Conn) complete(r *Request, message []byte, more int, end bool) {
	m := &r.reading
	m.have = 0
	m.compressed = m.prefix[0] == 1
	switch {
	case !r.Method.Single:
		size := m.held - more
		c.tell(Event{Kind: Message, Request: r, Data: message, Compressed: m.compressed, Size: size})
		m.owed += size
		m.held, m.message = more, nil
	case r.Method.Unary, end && more == 0:
		c.call(r, message)
	default: // the end comes by another frame
		m.whole = true
		if len(m.message) == 0 {
			m.message = append(m.message, message...)
		}
	}
}

// call tells the owner of a request with one message.
func (c *Conn) call(r *Request, message []byte) {
	c.consume(r)
	c.count(r, 0)
	r.told, r.reading.over, r.reading.message = true, true, nil
	c.tell(Event{Kind: Call, Request: r, Data: message, Compressed: r.reading.compressed})
}

// ended is the end of what the client sends.
func (c *Conn) ended(r *Request) {
	switch m := &r.reading; {
	case m.have > 0:
		c.broken(r, status.New(codes.Internal, "unexpected EOF"))
	case !r.Method.Single:
		m.over = true
		c.tell(Event{Kind: Closed, Request: r})
	case m.whole:
		c.call(r, m.message)
	default:
		c.broken(r, status.New(codes.Internal,
			"cardinality violation: received no request message from non-client-streaming RPC"))
	}
}

// broken ends the reading of a request, as what has come can't be read.
func (c *Conn) broken(r *Request, why *status.Status) {
	c.consume(r)
	r.reading.over = true
	if r.told {
		c.tell(Event{Kind: Broken, Request: r, Err: why})
		return
	}
	c.refuse(r, "200", why.Code(), why.Message())
}

func (c *Conn) consume(r *Request) {
	c.Conn.Consumed(r.Stream, r.reading.held)
	r.reading.held = 0
}

// Consumed lets the client send more, once the owner has dealt with so many bytes of what it was told
// of. For a request that has ended, that was done.
func (c *Conn) Consumed(name http2.Stream, n int) {
	r := c.find(name)
	if r == nil {
		return
	}
	m := &r.reading
	n = min(n, m.owed)
	if m.owed -= n; m.owed == 0 {
		n += m.held
		m.held = 0
	}
	c.Conn.Consumed(name, n)
}
