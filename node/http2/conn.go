package http2

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/net/http2/hpack"

	"github.com/detcd/detcd/node/port"
)

// Config has the limits of a connection. Zero means the default.
type Config struct {
	// MaxStreams bounds the requests that a client waits for at a time. Above 2^31-1 the client is
	// told of no bound, and there is one of 250,000. That is the default.
	MaxStreams uint32
	// MaxHeaderBytes bounds the header list of a request, counted as RFC 9113 says (section 6.5.2).
	// A larger one is answered with status 431. Default: 1 MiB.
	MaxHeaderBytes int
	// StreamWindow is how many bytes of a request's body may be under way or not consumed, at least
	// 65,535. Default: 256 KiB.
	StreamWindow int
	// InitialWindow is the part of StreamWindow that a request starts with. It bounds what a paused
	// stream can send. Default: all of it.
	InitialWindow int
	// ConnWindow is how many bytes of all bodies together may be under way, at least 65,535. It
	// opens as they come, so that a body which is not consumed holds up no other. That ends where
	// 8 times as much is not consumed. Default: 4 MiB.
	ConnWindow int
	// MaxOutput is from how many bytes in Output on data waits. Headers and other frames don't; at
	// 16 times as much, the reader should (Conn.Full). Default: 256 KiB.
	MaxOutput int
	// MaxWaiting bounds what waits for a client that does not take it, in bytes. While so much data
	// waits, new requests are refused; an owner that keeps to Room has none wait. Once there is so
	// much more output than MaxOutput, the connection ends. Default: 64 MiB.
	MaxWaiting int
	// Grower is asked when data does not fit the buffer of the output. Default: append grows it.
	Grower Grower
	// Lenient says by its fields whether a request is served that has no :scheme, or fields which
	// belong to a connection of HTTP/1. Default: none is, as the RFC says.
	Lenient func([]hpack.HeaderField) bool

	// PingAfter is how long a client may be silent before it is sent a ping; PingTimeout, how long
	// it may take to send anything then. Default: 2 hours and 20 seconds.
	PingAfter, PingTimeout time.Duration
	// MinPing is how often a client may send pings, between which nothing was sent to it. The third
	// that comes too early ends the connection. Default: any time.
	MinPing time.Duration
	// PingIdle says that a client may do so without a request under way, too. Otherwise such pings
	// must be two hours apart. It means nothing without MinPing.
	PingIdle bool
}

// A Grower has buffers for much output, so that connections need not keep their own.
type Grower interface {
	// Grow returns a buffer that holds what b does. It need not have room for n bytes more.
	Grow(b []byte, n int) []byte
}

func (c *Config) setDefaults() {
	setDefault(&c.MaxStreams, maxStreamID+1)
	setDefault(&c.MaxHeaderBytes, 1<<20)
	setDefault(&c.StreamWindow, 256<<10)
	setDefault(&c.ConnWindow, 4<<20)
	setDefault(&c.MaxOutput, 256<<10)
	setDefault(&c.MaxWaiting, 64<<20)
	setDefault(&c.PingAfter, 2*time.Hour)
	setDefault(&c.PingTimeout, 20*time.Second)
	c.StreamWindow = min(max(c.StreamWindow, defaultWindow), maxWindow)
	setDefault(&c.InitialWindow, c.StreamWindow)
	c.InitialWindow = min(max(c.InitialWindow, 1), c.StreamWindow)
	c.ConnWindow = min(max(c.ConnWindow, defaultWindow), maxWindow)
}

func setDefault[T comparable](v *T, value T) {
	var zero T
	if *v == zero {
		*v = value
	}
}

// Conn is the server's side of one connection.
type Conn struct {
	config Config
	now    port.Instant
	err    error // why the connection has ended; nil: it has not

	// What comes in.
	prefaceRead int         // bytes of the client's preface that have come
	gotSettings bool        // its first SETTINGS has come
	partial     []byte      // the beginning of a frame whose rest has not come; never one of DATA
	dataFrame   dataFrame   // the DATA frame that has begun
	skip        int         // bytes of a frame of an unknown kind that are still to come
	block       headerBlock // the header block that has begun
	decoder     *hpack.Decoder
	batch       *Batch // what Receive was given, while it runs

	streams    streamTable
	recvWindow int // how much body the client may send, on all streams together
	unconsumed int // how much has come and is not consumed

	out output

	credit    int64        // how many frames the client's requests and their answers still excuse
	cost      int          // what frames that asked for nothing have cost since costSince
	costSince port.Instant // see charge
	keepalive keepalive
	shutdown  shutdownState
}

// New returns a connection on which nothing has come yet. Its settings are in Output at once: a
// client may wait for them before it asks for anything.
func New(now port.Instant, config Config) *Conn {
	config.setDefaults()
	c := &Conn{config: config, now: now, costSince: now}
	c.decoder = hpack.NewDecoder(headerTableSize, c.addField)
	c.decoder.SetMaxStringLength(config.MaxHeaderBytes)
	c.recvWindow = config.ConnWindow
	c.out.window = defaultWindow
	c.out.initialWindow = defaultWindow
	c.keepalive.lastRead = now
	c.sendSettings()
	return c
}

// Kind is what an Event tells.
type Kind uint8

const (
	// Begin is a new request. Event.Request has its headers.
	Begin Kind = iota
	// Body is a piece of a request's body, possibly an empty one where End is set.
	Body
	// Trailers are fields that come after the body. They end the request.
	Trailers
	// Aborted is a request that the client has reset, or that it has made invalid. The owner stops
	// working on it, and ends it by Conn.Reset.
	Aborted
	// Gone is the end of the connection, and of all that was under way on it. Conn.Err says why.
	// The owner need not end its requests any more. After Shutdown it may not come, as the last
	// answer ends the connection.
	Gone
)

// Event is what has come over a connection.
type Event struct {
	Kind   Kind
	End    bool // the client sends nothing more in this request
	Code   Code // why it was aborted
	Stream Stream
	// Request is that of Begin.
	Request *Request
	// Data is that of Body: a part of what Receive was given. Conn.Consumed wants its length back.
	Data []byte
	// Fields are those of Trailers.
	Fields []hpack.HeaderField
}

// Batch is what one read has brought. Its owner can use it for any connection, one after the other,
// so that idle ones need none.
type Batch struct {
	// Events are what has come, in order. They are valid until the Batch is used again.
	Events []Event
	// What events point to.
	requests []Request
	fields   []hpack.HeaderField
}

// maxRetainedEvents bounds the memory that stays with a Batch.
const maxRetainedEvents = 4096

func (batch *Batch) reset() {
	batch.Events = reuse(batch.Events)
	batch.requests = reuse(batch.requests)
	batch.fields = reuse(batch.fields)
}

func reuse[T any](s []T) []T {
	if cap(s) > maxRetainedEvents {
		return nil
	}
	clear(s)
	return s[:0]
}

// Receive takes in what the client has sent, and the time, and replaces what is in the Batch by
// what has come of it. The events point into b.
func (c *Conn) Receive(now port.Instant, b []byte, batch *Batch) {
	batch.reset()
	if c.err != nil {
		return
	}
	c.now, c.batch = now, batch
	if len(b) > 0 {
		c.keepalive.lastRead, c.keepalive.pingOutstanding = now, false
	}
	for len(b) > 0 && c.err == nil {
		switch {
		case c.prefaceRead < len(preface):
			b = c.readPreface(b)
		case c.dataFrame.remaining > 0:
			b = c.readDataFrame(b)
		case c.skip > 0:
			n := min(c.skip, len(b))
			c.skip -= n
			b = b[n:]
		default:
			b = c.readFrame(b)
		}
	}
	c.checkKeepalive()
	c.advanceShutdown()
	if c.err == nil && len(c.out.buf) > c.config.MaxOutput+c.config.MaxWaiting {
		c.out.buf = nil
		c.fail(EnhanceYourCalm, "the client does not read its responses")
	}
	if c.err != nil {
		batch.Events = append(batch.Events, Event{Kind: Gone})
	}
	c.batch = nil
}

func (c *Conn) readPreface(b []byte) []byte {
	n := min(len(preface)-c.prefaceRead, len(b))
	if string(b[:n]) != preface[c.prefaceRead:c.prefaceRead+n] {
		// No GOAWAY: whatever is on the other side, it does not speak HTTP/2.
		c.err = errors.New("received data is not HTTP/2")
		c.out.buf = nil
		return nil
	}
	c.prefaceRead += n
	return b[n:]
}

// readFrame reads the frame at the beginning of b, or keeps its part until the rest comes. DATA is
// not kept: its payload is read as it comes.
func (c *Conn) readFrame(b []byte) []byte {
	if len(c.partial) == 0 && len(b) >= frameHeaderLen {
		h := readHeader(b)
		if !c.validateHeader(h) {
			return nil
		}
		if b = b[frameHeaderLen:]; c.beginUnbuffered(h) {
			return b
		}
		if len(b) >= h.length {
			c.handleFrame(h, b[:h.length])
			return b[h.length:]
		}
		c.partial = appendHeader(c.partial, h.length, h.kind, h.flags, h.stream)
	}
	if missing := frameHeaderLen - len(c.partial); missing > 0 {
		n := min(missing, len(b))
		c.partial = append(c.partial, b[:n]...)
		if b = b[n:]; n < missing {
			return nil
		}
		h := readHeader(c.partial)
		if !c.validateHeader(h) {
			return nil
		}
		if c.beginUnbuffered(h) {
			c.partial = c.partial[:0]
			return b
		}
	}
	h := readHeader(c.partial)
	n := min(frameHeaderLen+h.length-len(c.partial), len(b))
	c.partial = append(c.partial, b[:n]...)
	if len(c.partial) == frameHeaderLen+h.length {
		frame := c.partial
		if c.partial = frame[:0]; cap(frame) > 1024 {
			c.partial = nil
		}
		c.handleFrame(h, frame[frameHeaderLen:])
	}
	return b[n:]
}

// validateHeader says whether a frame with this header can come now. If not, the connection has ended.
func (c *Conn) validateHeader(h frameHeader) bool {
	switch {
	case h.length > maxFrameSize:
		c.fail(FrameSizeError, "a frame is too large")
	case !c.gotSettings && (h.kind != frameSettings || h.flags&flagAck != 0):
		c.fail(ProtocolError, "the first frame is not SETTINGS")
	case c.block.open && (h.kind != frameContinuation || h.stream != c.block.stream):
		c.fail(ProtocolError, "a header block is interrupted")
	case !c.block.open && h.kind == frameContinuation:
		c.fail(ProtocolError, "CONTINUATION without a header block")
	}
	return c.err == nil
}

// beginUnbuffered says whether a frame's payload needs no buffer. Then its header was dealt with.
func (c *Conn) beginUnbuffered(h frameHeader) bool {
	switch {
	case h.kind == frameData:
		c.beginDataFrame(h)
	case h.kind > frameContinuation:
		c.charge(1)
		c.skip = h.length
	default:
		return false
	}
	return true
}

func (c *Conn) handleFrame(h frameHeader, payload []byte) {
	switch h.kind {
	case frameHeaders:
		c.handleHeaders(h, payload)
	case frameContinuation:
		c.handleContinuation(h, payload)
	case framePriority:
		c.handlePriority(h, payload)
	case frameRSTStream:
		c.handleRSTStream(h, payload)
	case frameSettings:
		c.handleSettings(h, payload)
	case framePing:
		c.handlePing(h, payload)
	case frameGoAway:
		c.handleGoAway(h, payload)
	case frameWindowUpdate:
		c.handleWindowUpdate(h, payload)
	case framePushPromise:
		c.fail(ProtocolError, "PUSH_PROMISE from a client")
	}
}

// fail ends the connection. What was written before is still sent, with the reason behind it.
func (c *Conn) fail(code Code, reason string) {
	if c.err != nil {
		return
	}
	c.err = fmt.Errorf("%v: %s", code, reason)
	last := c.streams.lastID
	if c.shutdown.finalSent {
		last = c.shutdown.lastStreamID
	}
	c.sendGoAway(last, code, reason)
	c.streams = streamTable{lastID: c.streams.lastID}
	c.out = output{buf: c.out.buf}
}

// Err says why the connection has ended, or nil if it has not. The owner sends what is still in
// Output and closes its half of the socket. It reads on until the client closes the other half, or
// for a while: data that nobody reads makes the system reset the socket, and then the client may
// lose the last answers.
func (c *Conn) Err() error { return c.err }

// Costs that a client may cause in a second by frames that ask for nothing, each about as dear as
// reading one frame.
const maxCostPerSecond = 10_000

// charge counts what the client has made the connection do for nothing. Whoever asks and is
// answered never gets near the limit, as each request and each frame of an answer makes up for some
// (Conn.earn): a client sends a few resets, pings and window updates for them.
func (c *Conn) charge(n int) {
	if c.credit >= int64(n) {
		c.credit -= int64(n)
		return
	}
	if c.now.Sub(c.costSince) >= time.Second {
		c.cost, c.costSince = 0, c.now
	}
	if c.cost += n; c.cost > maxCostPerSecond {
		c.fail(EnhanceYourCalm, "too many empty or control frames")
	}
}

// addCredit makes up for a few such frames. The credit does not lapse: a client may open its streams one
// by one, and cancel all of them at once.
func (c *Conn) addCredit() { c.credit += 4 }

// recordResponseFrame notes that a frame of an answer was written.
func (c *Conn) recordResponseFrame() {
	c.addCredit()
	c.keepalive.resetStrikes = true
}
