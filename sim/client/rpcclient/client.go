// Package rpcclient is a minimal gRPC client over HTTP/2 for the simulator, with unary and
// streaming calls. Like its peer node/api/frontend, it has no socket, clock or goroutine, and is
// not safe for concurrent use. It checks the server: duplicate, misdirected or window-exceeding
// frames are errors.
package rpcclient

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/net/http2/hpack"

	"github.com/detcd/detcd/sim/world/prng"
)

// Config sets how a client uses the protocol.
type Config struct {
	// Window is each stream's receive window. 0 means the protocol's default.
	Window int
	// Frame is the maximum payload of a header or data frame. 0 means the protocol's default.
	Frame int
	// EndApart sends END_STREAM in a separate frame.
	EndApart bool
	// LeaveOpen stops Call from half-closing its stream.
	LeaveOpen bool
	// Forms, unless 0, seeds the choice of each call's framing and compression.
	Forms uint64
}

// Client is the client's side of one connection.
type Client struct {
	config      Config
	rng         *prng.Source
	out         []byte // pending output
	partial     []byte // an incomplete frame
	block       []byte // an incomplete header block
	blockHeader frameHeader

	encoder      headerEncoder
	decoder      *hpack.Decoder
	lastStreamID uint32
	streams      []*stream
	// resets are the streams that the client has abandoned, or that ended before their request did.
	// Frames for them may still be in flight.
	resets   map[uint32]bool
	draining bool // the server has sent GOAWAY

	sendWindow        int   // of the connection
	initialSendWindow int   // of each new stream
	recvWindow        int   // of the connection
	consumed          int   // bytes received since the last WINDOW_UPDATE
	pendingGrant      int   // window increments still in out
	initialRecvWindow int   // of each new stream
	unackedWindows    []int // values of initialRecvWindow that the server has not acknowledged
}

// stream is a call in flight.
type stream struct {
	id           uint32
	form         form
	streaming    bool   // messages are delivered one by one
	sendOpen     bool   // more requests may follow
	body         []byte // unsent bytes
	endSent      bool   // END_STREAM is sent
	sendWindow   int
	recvWindow   int
	consumed     int
	pendingGrant int
	fields       []hpack.HeaderField // response headers and trailers
	received     []byte
}

// Response is the outcome of a call, or one message of a streaming call.
type Response struct {
	Stream uint32
	// More marks one Message of a streaming call that continues.
	More bool
	// Refused means that the server did not start the call.
	Refused bool
	// Reset means that the server reset the stream without a status.
	Reset bool
	// Code and Text are the gRPC status. Message is the response, if any.
	Code    uint32
	Text    string
	Message []byte
}

// New returns the client of a new connection.
func New(config Config) *Client {
	if config.Frame == 0 {
		config.Frame = maxFrame
	}
	c := &Client{config: config, out: []byte(preface), resets: map[uint32]bool{},
		sendWindow: defaultWindow, initialSendWindow: defaultWindow, recvWindow: defaultWindow, initialRecvWindow: defaultWindow}
	c.rng = prng.New(config.Forms, "forms")
	c.encoder.encoder = hpack.NewEncoder(&c.encoder)
	c.decoder = hpack.NewDecoder(4096, nil)
	if config.Window == 0 {
		c.config.Window = defaultWindow
	}
	c.SetWindow(c.config.Window)
	return c
}

// SetWindow changes Config.Window, also for calls in flight.
func (c *Client) SetWindow(n int) {
	c.config.Window = n
	c.unackedWindows = append(c.unackedWindows, n)
	b := binary.BigEndian.AppendUint16(appendHeader(c.out, 6, frameSettings, 0, 0), settingInitialWindow)
	c.out = binary.BigEndian.AppendUint32(b, uint32(n))
}

// Output returns and clears the bytes to send.
func (c *Client) Output() []byte {
	b := c.out
	c.out = nil
	c.recvWindow += c.pendingGrant
	c.pendingGrant = 0
	for _, s := range c.streams {
		s.recvWindow += s.pendingGrant
		s.pendingGrant = 0
	}
	return b
}

// Open returns the number of calls in flight.
func (c *Client) Open() int { return len(c.streams) }

// SendWindow returns the connection's send window.
func (c *Client) SendWindow() int { return c.sendWindow }

// ReceiveWindow returns the connection's receive window.
func (c *Client) ReceiveWindow() int { return c.recvWindow }

// GotGoAway reports whether the server has sent GOAWAY.
func (c *Client) GotGoAway() bool { return c.draining }

// Call starts a unary call, and returns its stream id.
func (c *Client) Call(path string, fields []hpack.HeaderField, message []byte) uint32 {
	s := c.startStream(path, fields)
	s.sendOpen = c.config.LeaveOpen || s.form.lateEnd
	c.queueMessage(s, message)
	c.flushData()
	s.sendOpen = c.config.LeaveOpen
	return s.id
}

// OpenStream starts a streaming call, and returns its stream id.
func (c *Client) OpenStream(path string, fields []hpack.HeaderField) uint32 {
	s := c.startStream(path, fields)
	s.streaming = true
	s.sendOpen = true
	return s.id
}

// Send sends a message on a streaming call. It does nothing if the call has ended.
func (c *Client) Send(id uint32, message []byte) {
	if i := c.find(id); i >= 0 {
		c.queueMessage(c.streams[i], message)
		c.flushData()
	}
}

// CloseSend half-closes a stream.
func (c *Client) CloseSend(id uint32) {
	if i := c.find(id); i >= 0 {
		c.streams[i].sendOpen = false
		c.flushData()
	}
}

// startStream writes the headers of a call.
func (c *Client) startStream(path string, fields []hpack.HeaderField) *stream {
	c.lastStreamID += 2
	if c.lastStreamID == 2 {
		c.lastStreamID = 1
	}
	s := &stream{id: c.lastStreamID, sendWindow: c.initialSendWindow, recvWindow: c.initialRecvWindow}
	c.streams = append(c.streams, s)
	head := append([]hpack.HeaderField{{Name: ":method", Value: "POST"}, {Name: ":scheme", Value: "http"},
		{Name: ":path", Value: path}, {Name: ":authority", Value: "simulated"},
		{Name: "content-type", Value: "application/grpc"}, {Name: "te", Value: "trailers"}}, fields...)
	s.form = c.drawForm()
	if s.form.gzip {
		head = append(head, hpack.HeaderField{Name: "grpc-encoding", Value: "gzip"})
	}
	block := c.encoder.encode(head)
	for h := (frameHeader{kind: frameHeaders, stream: s.id}); len(block) > 0; {
		n, padding := c.drawFrame(s, len(block), c.config.Frame)
		if h.kind == frameContinuation {
			padding = 0 // it has no such flag
		}
		if n == len(block) {
			h.flags = flagEndHeaders
		}
		c.out = appendPadded(c.out, h, block[:n], padding)
		block = block[n:]
		h.kind = frameContinuation
	}
	return s
}

// Cancel cancels a call with RST_STREAM.
func (c *Client) Cancel(id uint32) {
	if i := c.find(id); i >= 0 {
		c.streams = slices.Delete(c.streams, i, i+1)
		c.resets[id] = true
		c.out = appendUint32Frame(c.out, frameRSTStream, id, codeCancel)
	}
}

func (c *Client) find(id uint32) int {
	return slices.IndexFunc(c.streams, func(s *stream) bool { return s.id == id })
}

// flushData sends as much as the server's windows allow.
func (c *Client) flushData() {
	for _, s := range c.streams {
		for !s.endSent {
			limit := max(0, min(s.sendWindow, c.sendWindow, c.config.Frame))
			if len(s.body) > 0 && limit == 0 || len(s.body) == 0 && s.sendOpen {
				break
			}
			n, padding := c.drawFrame(s, len(s.body), limit)
			h := frameHeader{kind: frameData, stream: s.id}
			endApart := c.config.EndApart || s.form.lateEnd
			s.endSent = !s.sendOpen && n == len(s.body) && (n == 0 || !endApart)
			if s.endSent {
				h.flags = flagEndStream
			}
			c.out = appendPadded(c.out, h, s.body[:n], padding)
			s.body = s.body[n:]
			s.sendWindow -= n + padding
			c.sendWindow -= n + padding
		}
	}
}

// Receive consumes bytes from the server, split anywhere. It returns the finished calls, and the
// messages of streaming calls.
func (c *Client) Receive(b []byte) (answers []Response, err error) {
	c.partial = append(c.partial, b...)
	rest := c.partial
	for len(rest) >= headerBytes && err == nil {
		h := readHeader(rest)
		if len(rest) < headerBytes+h.length {
			break
		}
		answers, err = c.handleFrame(h, rest[headerBytes:headerBytes+h.length], answers)
		rest = rest[headerBytes+h.length:]
	}
	c.partial = c.partial[:copy(c.partial, rest)]
	c.flushData()
	return answers, err
}

func (c *Client) handleFrame(h frameHeader, p []byte, answers []Response) ([]Response, error) {
	if c.block != nil && (h.kind != frameContinuation || h.stream != c.blockHeader.stream) {
		return answers, errors.New("a header block is interrupted")
	}
	switch h.kind {
	case frameData:
		return c.handleData(h, p, answers)
	case frameHeaders, frameContinuation:
		if h.kind == frameHeaders {
			c.blockHeader = h
			c.block = []byte{}
		}
		c.block = append(c.block, p...)
		if h.flags&flagEndHeaders == 0 {
			return answers, nil
		}
		block := c.block
		c.block = nil
		return c.handleHeaders(c.blockHeader, block, answers)
	case frameRSTStream:
		return c.handleReset(h.stream, binary.BigEndian.Uint32(p), answers), nil
	case frameSettings:
		return answers, c.handleSettings(h, p)
	case framePing:
		if h.flags&flagAck == 0 {
			c.out = append(appendHeader(c.out, len(p), framePing, flagAck, 0), p...)
		}
	case frameGoAway:
		return c.handleGoAway(p, answers)
	case frameWindowUpdate:
		n := int(binary.BigEndian.Uint32(p))
		if i := c.find(h.stream); i >= 0 {
			c.streams[i].sendWindow += n
		} else if h.stream == 0 {
			c.sendWindow += n
		}
	}
	return answers, nil
}

func (c *Client) handleSettings(h frameHeader, p []byte) error {
	if h.flags&flagAck != 0 {
		if len(c.unackedWindows) == 0 {
			return errors.New("unexpected SETTINGS acknowledgement")
		}
		for _, s := range c.streams {
			s.recvWindow += c.unackedWindows[0] - c.initialRecvWindow
		}
		c.initialRecvWindow = c.unackedWindows[0]
		c.unackedWindows = c.unackedWindows[1:]
		return nil
	}
	for ; len(p) >= 6; p = p[6:] {
		if v := int(binary.BigEndian.Uint32(p[2:])); binary.BigEndian.Uint16(p) == settingInitialWindow {
			for _, s := range c.streams {
				s.sendWindow += v - c.initialSendWindow
			}
			c.initialSendWindow = v
		}
	}
	c.out = appendHeader(c.out, 0, frameSettings, flagAck, 0)
	return nil
}

// handleGoAway refuses the calls that the server has not started.
func (c *Client) handleGoAway(p []byte, answers []Response) ([]Response, error) {
	last, code := binary.BigEndian.Uint32(p), binary.BigEndian.Uint32(p[4:])
	if code != 0 {
		return answers, fmt.Errorf("the server ends the connection with code %d: %s", code, p[8:])
	}
	c.draining = true
	c.streams = slices.DeleteFunc(c.streams, func(s *stream) bool {
		if s.id <= last {
			return false
		}
		answers = append(answers, Response{Stream: s.id, Refused: true})
		return true
	})
	return answers, nil
}

func (c *Client) handleReset(id, code uint32, answers []Response) []Response {
	i := c.find(id)
	if i < 0 {
		return answers // the call has finished or was cancelled
	}
	c.streams = slices.Delete(c.streams, i, i+1)
	return append(answers, Response{Stream: id, Refused: code == codeRefused, Reset: code != codeRefused})
}

// lookupStream returns the stream of a response frame, or nil if it was abandoned.
func (c *Client) lookupStream(id uint32) (*stream, error) {
	if i := c.find(id); i >= 0 {
		return c.streams[i], nil
	}
	if !c.resets[id] {
		return nil, fmt.Errorf("unexpected response on stream %d", id)
	}
	return nil, nil
}

func (c *Client) handleData(h frameHeader, p []byte, answers []Response) ([]Response, error) {
	s, err := c.lookupStream(h.stream)
	if err != nil {
		return answers, err
	}
	c.recvWindow -= len(p)
	if c.recvWindow < 0 {
		return answers, errors.New("the server exceeds the connection's window")
	}
	c.consumed += len(p)
	if c.consumed > defaultWindow/2 {
		c.out = appendUint32Frame(c.out, frameWindowUpdate, 0, uint32(c.consumed))
		c.pendingGrant += c.consumed
		c.consumed = 0
	}
	if s == nil {
		return answers, nil
	}
	s.recvWindow -= len(p)
	if s.recvWindow < 0 && len(p) > 0 {
		return answers, fmt.Errorf("the server exceeds the window of stream %d", s.id)
	}
	s.received = append(s.received, p...)
	if s.streaming {
		if answers, err = s.extractMessages(answers); err != nil {
			return answers, err
		}
	}
	if h.flags&flagEndStream != 0 {
		return c.finishStream(s, answers)
	}
	s.consumed += len(p)
	if 2*s.consumed >= c.config.Window {
		c.out = appendUint32Frame(c.out, frameWindowUpdate, s.id, uint32(s.consumed))
		s.pendingGrant += s.consumed
		s.consumed = 0
	}
	return answers, nil
}

func (c *Client) handleHeaders(
	h frameHeader, block []byte, answers []Response,
) ([]Response, error) {
	fields, err := c.decoder.DecodeFull(block)
	if err != nil {
		return answers, err
	}
	s, err := c.lookupStream(h.stream)
	if s == nil {
		return answers, err
	}
	s.fields = append(s.fields, fields...)
	if h.flags&flagEndStream != 0 {
		return c.finishStream(s, answers)
	}
	return answers, nil
}

// finishStream removes a finished stream, and parses its response.
func (c *Client) finishStream(s *stream, answers []Response) ([]Response, error) {
	c.streams = slices.DeleteFunc(c.streams, func(o *stream) bool { return o == s })
	if !s.endSent {
		c.resets[s.id] = true // the rest of the request is dropped
	}
	a, err := readAnswer(s)
	return append(answers, a), err
}
