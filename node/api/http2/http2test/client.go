// Package http2test provides a client for testing HTTP/2 servers. A Program of bytes drives it,
// within the protocol or against it. Either way it checks that the server sends only valid frames,
// responds only on open streams, and respects the flow-control windows.
//
// A Client is not safe for concurrent use.
package http2test

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strconv"
	"testing"

	"golang.org/x/net/http2/hpack"
)

// Frame types, flags and error codes (RFC 9113, sections 6 and 7).
const (
	Data         = 0x0
	Headers      = 0x1
	Priority     = 0x2
	Reset        = 0x3
	Settings     = 0x4
	Ping         = 0x6
	GoAway       = 0x7
	Window       = 0x8
	Continuation = 0x9

	flagEnd        = 0x1
	flagAck        = 0x1
	flagEndHeaders = 0x4
	flagPadded     = 0x8
	flagPriority   = 0x20

	settingWindow = 4

	NoError       = 0
	RefusedStream = 7
	Cancel        = 8

	preface        = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	frameHeaderLen = 9
	maxFrameSize   = 1 << 14
	defaultWindow  = 1<<16 - 1
	maxWindow      = 1<<31 - 1
)

// Client is the client side of a connection.
type Client struct {
	t       testing.TB
	program *Program
	// Legal makes the client obey the protocol, so the server must report no error.
	Legal bool

	wire    []byte // unsent bytes
	encoder *hpack.Encoder
	block   bytes.Buffer
	decoder *hpack.Decoder

	// Streams are the requests, in order.
	Streams   []*Stream
	openBlock uint32 // stream of the unfinished header block, or 0

	sendWindow, initialSendWindow int   // of the connection, and of a new stream
	recvWindow, initialRecvWindow int   // likewise
	unackedWindows                []int // values of initialRecvWindow in unacknowledged SETTINGS

	// GotGoAway is set after a GOAWAY. Requests after LastServed were not processed.
	GotGoAway  bool
	LastServed uint32
	// Ended is set once the server has failed the connection with an error code.
	Ended bool
}

// Stream is the client side of a request.
type Stream struct {
	ID            uint32
	Sent          int  // body bytes, without padding
	Ended         bool // the request is complete
	Canceled      bool // the client has reset it
	contentLength int  // -1 if undeclared
	sendWindow    int
	recvWindow    int

	// The response so far. HeaderBlocks are its header blocks.
	HeaderBlocks [][]hpack.HeaderField
	Body         []byte
	Complete     bool // the response is complete
	Reset        bool // the server has reset it with Code
	Code         uint32
}

// Live reports whether the client still waits for a response.
func (s *Stream) Live() bool { return !s.Complete && !s.Reset && !s.Canceled }

// Sends reports whether the client may send more of the request.
func (s *Stream) Sends() bool { return !s.Ended && !s.Reset && !s.Canceled }

// NewClient returns a client that has written its preface and settings.
func NewClient(t testing.TB, p *Program, legal bool) *Client {
	c := &Client{t: t, program: p, Legal: legal, LastServed: maxWindow,
		sendWindow: defaultWindow, initialSendWindow: defaultWindow, recvWindow: defaultWindow, initialRecvWindow: defaultWindow}
	c.encoder = hpack.NewEncoder(&c.block)
	c.decoder = hpack.NewDecoder(4096, nil)
	c.wire = append(c.wire, preface...)
	c.SetWindow(OneOf(p, defaultWindow, defaultWindow, 0, 1, 100, 5000))
	return c
}

// Sent returns and clears the client's output.
func (c *Client) Sent() []byte {
	b := c.wire
	c.wire = nil
	return b
}

// Quiet reports whether the client has no output.
func (c *Client) Quiet() bool { return len(c.wire) == 0 }

// Frame writes any frame, and updates the windows and stream states.
func (c *Client) Frame(kind, flags byte, id uint32, payload []byte) {
	c.wire = append(c.wire, byte(len(payload)>>16), byte(len(payload)>>8), byte(len(payload)), kind, flags)
	c.wire = append(binary.BigEndian.AppendUint32(c.wire, id), payload...)
	id &= maxWindow
	s := c.Stream(id)
	switch {
	case kind == Headers:
		if s == nil && id%2 == 1 && id > c.lastID() {
			s = &Stream{ID: id, contentLength: -1, sendWindow: c.initialSendWindow, recvWindow: c.initialRecvWindow}
			c.Streams = append(c.Streams, s)
		}
		c.openBlock = id
		if flags&flagEndHeaders != 0 {
			c.openBlock = 0
		}
	case kind == Continuation && flags&flagEndHeaders != 0:
		c.openBlock = 0
	case kind == Data:
		c.sendWindow -= len(payload)
		if s != nil {
			s.sendWindow -= len(payload)
		}
	case kind == Reset && s != nil:
		s.Canceled = true
	case kind == Window && len(payload) == 4:
		n := int(binary.BigEndian.Uint32(payload) & maxWindow)
		if s != nil {
			s.recvWindow += n
		} else if id == 0 {
			c.recvWindow += n
		}
	case kind == Settings && flags&flagAck == 0:
		c.recordSettings(payload)
	}
	if s != nil && kind <= Headers && flags&flagEnd != 0 {
		s.Ended = true
	}
}

func (c *Client) recordSettings(p []byte) {
	window := c.initialRecvWindow
	if n := len(c.unackedWindows); n > 0 {
		window = c.unackedWindows[n-1]
	}
	for ; len(p) >= 6; p = p[6:] {
		if binary.BigEndian.Uint16(p) == settingWindow {
			window = int(binary.BigEndian.Uint32(p[2:]))
		}
	}
	c.unackedWindows = append(c.unackedWindows, window)
}

func (c *Client) lastID() uint32 {
	if n := len(c.Streams); n > 0 {
		return c.Streams[n-1].ID
	}
	return 0
}

// Stream returns a request, or nil.
func (c *Client) Stream(id uint32) *Stream {
	for i := len(c.Streams) - 1; i >= 0; i-- {
		if c.Streams[i].ID == id {
			return c.Streams[i]
		}
	}
	return nil
}

// RandomStream draws a recent request, or returns nil if there is none.
func (c *Client) RandomStream() *Stream {
	n := len(c.Streams)
	if n == 0 {
		return nil
	}
	return c.Streams[n-1-min(c.program.Below(5), n-1)]
}

// SetWindow sets the initial receive window of all streams.
func (c *Client) SetWindow(n int) {
	b := binary.BigEndian.AppendUint16(nil, settingWindow)
	c.Frame(Settings, 0, 0, binary.BigEndian.AppendUint32(b, uint32(n)))
}

// Grant sends a window update for a stream, or for the connection if id is 0.
func (c *Client) Grant(id uint32, n int) {
	if n > 0 {
		c.Frame(Window, 0, id, binary.BigEndian.AppendUint32(nil, uint32(n)))
	}
}

// Begin starts a request with the given names and values. A legal client returns nil after GOAWAY.
func (c *Client) Begin(end bool, fields ...string) *Stream {
	if c.GotGoAway && c.Legal {
		return nil
	}
	id := c.lastID() + 2
	if id == 2 {
		id = 1
	} else if c.program.Chance(10) {
		id += 2 * uint32(c.program.Byte()) // ids may be skipped
	}
	c.writeHeaders(id, end, fields)
	s := c.Stream(id)
	if i := slices.Index(fields, "content-length"); i >= 0 {
		s.contentLength, _ = strconv.Atoi(fields[i+1])
	}
	return s
}

// Trailers ends a request with trailers, if the client may end it now.
func (c *Client) Trailers(s *Stream, fields ...string) {
	if !c.Legal || s.contentLength < 0 || s.contentLength == s.Sent {
		c.writeHeaders(s.ID, true, fields)
	}
}

// writeHeaders writes a header block. The program draws its padding and fragmentation.
func (c *Client) writeHeaders(id uint32, end bool, fields []string) {
	c.block.Reset()
	for i := 0; i < len(fields); i += 2 {
		f := hpack.HeaderField{Name: fields[i], Value: fields[i+1], Sensitive: c.program.Chance(20)}
		_ = c.encoder.WriteField(f) // a bytes.Buffer cannot fail
	}
	block := bytes.Clone(c.block.Bytes())
	var b []byte
	flags := byte(0)
	if end {
		flags = flagEnd
	}
	shape := c.program.Byte()
	padding := 0
	if shape&3 == 3 {
		padding = int(c.program.Byte())
		b, flags = append(b, byte(padding)), flags|flagPadded
	}
	if shape&12 == 12 {
		b, flags = append(b, 0, 0, 0, 0, 7), flags|flagPriority
	}
	n := min(len(block), maxFrameSize-300)
	if shape&48 == 48 {
		n = min(n, int(c.program.Byte()))
	}
	b = append(append(b, block[:n]...), make([]byte, padding)...)
	if block = block[n:]; len(block) == 0 {
		flags |= flagEndHeaders
	}
	c.Frame(Headers, flags, id, b)
	for len(block) > 0 {
		n := min(len(block), maxFrameSize)
		if c.program.Chance(50) {
			n = min(n, int(c.program.Byte()))
		}
		flags = 0
		if n == len(block) {
			flags = flagEndHeaders
		}
		c.Frame(Continuation, flags, id, block[:n])
		block = block[n:]
	}
}

// Write sends as much of b as fits in one frame and the windows, and returns the length. If end is
// set and all of b fits, the request ends.
func (c *Client) Write(s *Stream, b []byte, end bool) int {
	if c.Legal && s.contentLength >= 0 {
		b = b[:min(len(b), s.contentLength-s.Sent)]
		end = end && s.Sent+len(b) == s.contentLength
	}
	flags, padding := byte(0), 0
	var payload []byte
	if c.program.Chance(30) {
		padding = int(c.program.Byte())
		payload, flags = []byte{byte(padding)}, flagPadded
	}
	available := min(s.sendWindow, c.sendWindow, maxFrameSize) - len(payload) - padding
	if available < 0 {
		return 0
	}
	n := min(available, len(b))
	if end && n == len(b) {
		flags |= flagEnd
	}
	s.Sent += n
	c.Frame(Data, flags, s.ID, append(append(payload, b[:n]...), make([]byte, padding)...))
	return n
}

// ResetStream resets a request.
func (c *Client) ResetStream(s *Stream) {
	c.Frame(Reset, 0, s.ID, binary.BigEndian.AppendUint32(nil, Cancel))
}

// SendWindow returns the connection's send window.
func (c *Client) SendWindow() int { return c.sendWindow }

// CloseBlock ends an unfinished header block.
func (c *Client) CloseBlock() {
	if c.openBlock != 0 {
		c.Frame(Continuation, flagEndHeaders, c.openBlock, nil)
	}
}

// OpenWindows grants enough window for all pending responses.
func (c *Client) OpenWindows() {
	const enough = 1 << 20
	if c.recvWindow < enough {
		c.Grant(0, enough)
	}
	for _, s := range c.Streams {
		if s.Live() && s.recvWindow < enough {
			c.Grant(s.ID, enough-min(s.recvWindow, 0))
		}
	}
}

// WriteControlFrame writes a random legal control frame.
func (c *Client) WriteControlFrame() {
	size := OneOf(c.program, 1, 10, 300, 20_000)
	switch c.program.Below(8) {
	case 0, 1:
		if c.recvWindow < 1<<20 {
			c.Grant(0, size)
		}
	case 2, 3, 4:
		if s := c.RandomStream(); s != nil && s.recvWindow < 1<<20 {
			c.Grant(s.ID, size)
		}
	case 5:
		c.SetWindow(OneOf(c.program, 0, 1, 100, 5000, defaultWindow))
	case 6:
		switch c.program.Below(4) {
		case 0:
			c.Frame(Priority, 0, c.lastID()+4, []byte{0, 0, 0, 0, 1})
		case 1:
			c.Frame(0x20, c.program.Byte(), c.lastID(), make([]byte, size)[:min(size, maxFrameSize)])
		case 2: // a smaller table, or an unknown setting
			c.Frame(Settings, 0, 0, []byte{0, c.program.Byte() & 0x81, 0, 0, 0, 9})
		case 3:
			c.Frame(GoAway, 0, 0, make([]byte, 8))
		}
	case 7:
		c.Frame(Ping, 0, 0, []byte("are you?"))
	}
}

// WriteIllegalFrame writes a random frame that is usually illegal.
func (c *Client) WriteIllegalFrame() {
	id := c.lastID()
	if s := c.RandomStream(); s != nil {
		id = s.ID
	}
	switch c.program.Below(10) {
	case 0: // anything
		kind, flags := c.program.Byte()&15, c.program.Byte()
		c.Frame(kind, flags, OneOf(c.program, id, 0, c.lastID()+2, c.lastID()+3), bytes.Clone(c.program.Bytes(int(c.program.Byte()))))
	case 1: // on a closed or idle stream
		c.Frame(Data, c.program.Byte()&flagEnd, OneOf(c.program, id, id, id+2), make([]byte, c.program.Byte()))
	case 2:
		c.Frame(Data, 0, id, make([]byte, maxFrameSize))
	case 3:
		c.Frame(Window, 0, OneOf(c.program, id, id, 0), binary.BigEndian.AppendUint32(nil, OneOf[uint32](c.program, 0, maxWindow, 1<<30)))
	case 4:
		c.SetWindow(OneOf(c.program, maxWindow, 1<<30, maxWindow+1))
	case 5:
		c.Frame(Headers, c.program.Byte()&^(flagPadded|flagPriority), OneOf(c.program, id, c.lastID()+2), []byte{0x80 | c.program.Byte()})
	case 6:
		c.writeHeaders(OneOf(c.program, id, id, id+1, 0), c.program.Chance(128), []string{"a", "b"})
	case 7:
		c.Frame(Ping, flagAck, 0, []byte("detcd by"))
	case 8:
		c.Frame(Reset, 0, OneOf(c.program, id, id, id+2), bytes.Clone(c.program.Bytes(4)))
	case 9:
		c.Frame(Continuation, flagEndHeaders, id, nil)
	}
}
