// Package rpcclient is the client's side of gRPC over HTTP/2, as far as simulated clients need it:
// calls with one message each way or with any number, over a connection that is only bytes. Like
// package node/rpc, which is on the other side, it has no socket, clock or goroutine. It holds the
// server to the protocol: what comes twice, to the wrong request or beyond a window is an error.
package rpcclient

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/net/http2/hpack"
)

// Config is how a client uses the protocol.
type Config struct {
	// Window is how much of each answer may be under way, at least 1. 0: the protocol's default.
	Window int
	// Frame is the most that a frame has of headers or of a message. 0: the protocol's default.
	Frame int
	// EndApart: the end of a request comes by a frame of its own.
	EndApart bool
	// LeaveOpen: Call never half-closes its stream.
	LeaveOpen bool
}

// Client is a connection as its client sees it.
type Client struct {
	config  Config
	out     []byte // what is to be sent
	partial []byte // a frame whose rest has not come
	block   []byte // a header block whose rest has not come
	blockOf header

	encoded encodedBlock
	decoder *hpack.Decoder
	last    uint32 // the last stream that was begun
	open    []*stream
	// resets are the streams that were given up. Answers to them may still be under way.
	resets map[uint32]bool
	closes bool // the server takes no more requests

	room      int   // how much the server takes now, on all streams together
	firstRoom int   // and on each new one
	left      int   // how much the server may send, on all streams together
	taken     int   // what has come and the server was not told to be taken
	granted   int   // by how much it may send more once it has what is in out
	first     int   // how much it may send on a new stream
	said      []int // values of first that it has not acknowledged
}

// stream is a call under way.
type stream struct {
	id      uint32
	many    bool   // messages go and come one by one
	more    bool   // the client has not said that no more follow
	body    []byte // what is still to be sent
	ended   bool   // all is sent
	room    int    // how much the server takes now
	left    int    // how much it may send
	taken   int
	granted int
	fields  []hpack.HeaderField // the answer's
	message []byte
}

// Answer is what came of a call.
type Answer struct {
	Stream uint32
	// More: it is one Message of a call that OpenStream has begun, and the call goes on.
	More bool
	// Refused: the server has not begun the call.
	Refused bool
	// Reset: the server has ended it without an answer.
	Reset bool
	// Code and Text are the status, and Message is the message, if there is one.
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
		room: firstWindow, firstRoom: firstWindow, left: firstWindow, first: firstWindow}
	c.encoded.encoder = hpack.NewEncoder(&c.encoded)
	c.decoder = hpack.NewDecoder(4096, nil)
	if config.Window == 0 {
		c.config.Window = firstWindow
	}
	c.SetWindow(c.config.Window)
	return c
}

// SetWindow changes Config.Window, also for calls that are under way.
func (c *Client) SetWindow(n int) {
	c.config.Window = n
	c.said = append(c.said, n)
	b := binary.BigEndian.AppendUint16(appendHeader(c.out, 6, frameSettings, 0, 0), settingWindow)
	c.out = binary.BigEndian.AppendUint32(b, uint32(n))
}

// Output returns what is to be sent.
func (c *Client) Output() []byte {
	b := c.out
	c.out = nil
	c.left += c.granted
	c.granted = 0
	for _, s := range c.open {
		s.left += s.granted
		s.granted = 0
	}
	return b
}

// Open is how many calls are under way.
func (c *Client) Open() int { return len(c.open) }

// Room is how much the server takes now, on all streams together.
func (c *Client) Room() int { return c.room }

// Left is how much the server may send now, on all streams together.
func (c *Client) Left() int { return c.left }

// Closes says that the server takes no more calls.
func (c *Client) Closes() bool { return c.closes }

// Call begins a call with one message each way, and returns its stream.
func (c *Client) Call(path string, fields []hpack.HeaderField, message []byte) uint32 {
	s := c.begin(path, fields)
	s.more = c.config.LeaveOpen
	s.say(message)
	c.send()
	return s.id
}

// OpenStream begins a call in which client and server send any number of messages.
func (c *Client) OpenStream(path string, fields []hpack.HeaderField) uint32 {
	s := c.begin(path, fields)
	s.many, s.more = true, true
	return s.id
}

// Say sends a message of a call that OpenStream has begun. What is over takes none.
func (c *Client) Say(id uint32, message []byte) {
	if at := c.find(id); at >= 0 {
		c.open[at].say(message)
		c.send()
	}
}

// SaidAll says that the client has no more messages.
func (c *Client) SaidAll(id uint32) {
	if at := c.find(id); at >= 0 {
		c.open[at].more = false
		c.send()
	}
}

func (s *stream) say(message []byte) {
	s.body = append(binary.BigEndian.AppendUint32(append(s.body, 0), uint32(len(message))), message...)
}

// begin writes the headers of a call.
func (c *Client) begin(path string, fields []hpack.HeaderField) *stream {
	if c.last += 2; c.last == 2 {
		c.last = 1
	}
	s := &stream{id: c.last, room: c.firstRoom, left: c.first}
	c.open = append(c.open, s)
	head := append([]hpack.HeaderField{{Name: ":method", Value: "POST"}, {Name: ":scheme", Value: "http"},
		{Name: ":path", Value: path}, {Name: ":authority", Value: "simulated"},
		{Name: "content-type", Value: "application/grpc"}, {Name: "te", Value: "trailers"}}, fields...)
	block := c.encoded.encode(head)
	kind := byte(frameHeaders)
	for len(block) > c.config.Frame {
		c.out = append(appendHeader(c.out, c.config.Frame, kind, 0, s.id), block[:c.config.Frame]...)
		block, kind = block[c.config.Frame:], frameContinuation
	}
	c.out = append(appendHeader(c.out, len(block), kind, flagEndHeaders, s.id), block...)
	return s
}

// GiveUp ends a call for whose answer nobody waits any more.
func (c *Client) GiveUp(id uint32) {
	if at := c.find(id); at >= 0 {
		c.open = slices.Delete(c.open, at, at+1)
		c.resets[id] = true
		c.out = appendNumber(c.out, frameReset, id, codeCancel)
	}
}

func (c *Client) find(id uint32) int {
	return slices.IndexFunc(c.open, func(s *stream) bool { return s.id == id })
}

// send sends what the server's windows have room for.
func (c *Client) send() {
	for _, s := range c.open {
		for !s.ended {
			n := max(0, min(len(s.body), s.room, c.room, c.config.Frame))
			if n == 0 && (len(s.body) > 0 || s.more) {
				break
			}
			flags := byte(0)
			if s.ended = !s.more && n == len(s.body) && (n == 0 || !c.config.EndApart); s.ended {
				flags = flagEndStream
			}
			c.out = append(appendHeader(c.out, n, frameData, flags, s.id), s.body[:n]...)
			s.body = s.body[n:]
			s.room -= n
			c.room -= n
		}
	}
}

// Receive takes what the server has sent, cut anywhere, and returns the calls that are over by it, and the
// messages of those that go on.
func (c *Client) Receive(b []byte) (over []Answer, err error) {
	c.partial = append(c.partial, b...)
	rest := c.partial
	for len(rest) >= headerBytes && err == nil {
		h := readHeader(rest)
		if len(rest) < headerBytes+h.length {
			break
		}
		over, err = c.take(h, rest[headerBytes:headerBytes+h.length], over)
		rest = rest[headerBytes+h.length:]
	}
	c.partial = c.partial[:copy(c.partial, rest)]
	c.send()
	return over, err
}

func (c *Client) take(h header, p []byte, over []Answer) ([]Answer, error) {
	if c.block != nil && (h.kind != frameContinuation || h.stream != c.blockOf.stream) {
		return over, errors.New("a header block is interrupted")
	}
	switch h.kind {
	case frameData:
		return c.takeData(h, p, over)
	case frameHeaders, frameContinuation:
		if h.kind == frameHeaders {
			c.blockOf, c.block = h, []byte{}
		}
		if c.block = append(c.block, p...); h.flags&flagEndHeaders == 0 {
			return over, nil
		}
		block := c.block
		c.block = nil
		return c.takeHeaders(c.blockOf, block, over)
	case frameReset:
		return c.takeReset(h.stream, binary.BigEndian.Uint32(p), over), nil
	case frameSettings:
		return over, c.takeSettings(h, p)
	case framePing:
		if h.flags&flagAck == 0 {
			c.out = append(appendHeader(c.out, len(p), framePing, flagAck, 0), p...)
		}
	case frameGoAway:
		return c.takeGoAway(p, over)
	case frameWindow:
		n := int(binary.BigEndian.Uint32(p))
		if at := c.find(h.stream); at >= 0 {
			c.open[at].room += n
		} else if h.stream == 0 {
			c.room += n
		}
	}
	return over, nil
}

func (c *Client) takeSettings(h header, p []byte) error {
	if h.flags&flagAck != 0 {
		if len(c.said) == 0 {
			return errors.New("settings are acknowledged that nobody has sent")
		}
		for _, s := range c.open {
			s.left += c.said[0] - c.first
		}
		c.first, c.said = c.said[0], c.said[1:]
		return nil
	}
	for ; len(p) >= 6; p = p[6:] {
		if v := int(binary.BigEndian.Uint32(p[2:])); binary.BigEndian.Uint16(p) == settingWindow {
			for _, s := range c.open {
				s.room += v - c.firstRoom
			}
			c.firstRoom = v
		}
	}
	c.out = appendHeader(c.out, 0, frameSettings, flagAck, 0)
	return nil
}

// takeGoAway ends calls that the server has not begun.
func (c *Client) takeGoAway(p []byte, over []Answer) ([]Answer, error) {
	last, code := binary.BigEndian.Uint32(p), binary.BigEndian.Uint32(p[4:])
	if code != 0 {
		return over, fmt.Errorf("the server ends the connection with code %d: %s", code, p[8:])
	}
	c.closes = true
	c.open = slices.DeleteFunc(c.open, func(s *stream) bool {
		if s.id <= last {
			return false
		}
		over = append(over, Answer{Stream: s.id, Refused: true})
		return true
	})
	return over, nil
}

func (c *Client) takeReset(id, code uint32, over []Answer) []Answer {
	at := c.find(id)
	if at < 0 {
		return over // the answer has come, or nobody waits for it
	}
	c.open = slices.Delete(c.open, at, at+1)
	return append(over, Answer{Stream: id, Refused: code == codeRefused, Reset: code != codeRefused})
}

// of finds the call that a part of an answer is for; nil: it was given up.
func (c *Client) of(id uint32) (*stream, error) {
	if at := c.find(id); at >= 0 {
		return c.open[at], nil
	}
	if !c.resets[id] {
		return nil, fmt.Errorf("there is an answer on stream %d, where nobody waits for one", id)
	}
	return nil, nil
}

func (c *Client) takeData(h header, p []byte, over []Answer) ([]Answer, error) {
	s, err := c.of(h.stream)
	if err != nil {
		return over, err
	}
	if c.left -= len(p); c.left < 0 {
		return over, errors.New("the server sends more than the connection's window has room for")
	}
	if c.taken += len(p); c.taken > firstWindow/2 {
		c.out = appendNumber(c.out, frameWindow, 0, uint32(c.taken))
		c.granted += c.taken
		c.taken = 0
	}
	if s == nil {
		return over, nil
	}
	if s.left -= len(p); s.left < 0 && len(p) > 0 {
		return over, fmt.Errorf("the server sends more than the window of stream %d has room for", s.id)
	}
	if s.message = append(s.message, p...); s.many {
		if over, err = s.takeMessages(over); err != nil {
			return over, err
		}
	}
	if h.flags&flagEndStream != 0 {
		return c.end(s, over)
	}
	if s.taken += len(p); 2*s.taken >= c.config.Window {
		c.out = appendNumber(c.out, frameWindow, s.id, uint32(s.taken))
		s.granted += s.taken
		s.taken = 0
	}
	return over, nil
}

func (c *Client) takeHeaders(h header, block []byte, over []Answer) ([]Answer, error) {
	fields, err := c.decoder.DecodeFull(block)
	if err != nil {
		return over, err
	}
	s, err := c.of(h.stream)
	if s == nil {
		return over, err
	}
	if s.fields = append(s.fields, fields...); h.flags&flagEndStream != 0 {
		return c.end(s, over)
	}
	return over, nil
}

// end reads an answer that is whole.
func (c *Client) end(s *stream, over []Answer) ([]Answer, error) {
	c.open = slices.DeleteFunc(c.open, func(o *stream) bool { return o == s })
	if !s.ended {
		c.resets[s.id] = true // the server need not hear the rest
	}
	a, err := readAnswer(s)
	return append(over, a), err
}
