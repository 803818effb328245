package http2

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/net/http2/hpack"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// Config holds the limits of a connection. A zero field selects its default.
type Config struct {
	// MaxStreams limits concurrent requests. Above 2^31-1, which is the default, no limit is
	// advertised and 250,000 applies.
	MaxStreams uint32
	// MaxHeaderBytes limits a request's header list size (RFC 9113, section 6.5.2). A larger list
	// gets status 431. Default: 1 MiB.
	MaxHeaderBytes int
	// StreamWindow limits the bytes of a request body that are in flight or unconsumed. It is at
	// least 65,535. Default: 256 KiB.
	StreamWindow int
	// InitialWindow is the part of StreamWindow that a request starts with. It limits a paused
	// stream. Default: StreamWindow.
	InitialWindow int
	// ConnWindow limits the body bytes in flight on all streams. It is at least 65,535. It is
	// replenished on receipt, so an unconsumed body blocks no other stream, until 8 times
	// ConnWindow is unconsumed. Default: 4 MiB.
	ConnWindow int
	// MaxOutput is the output size from which further DATA is queued. Other frames are never
	// queued. At 16 times this size, reading should pause (Conn.Full). Default: 256 KiB.
	MaxOutput int
	// MaxQueuedBytes limits the bytes buffered for a slow client. With this much DATA queued, new
	// requests are refused; an owner that respects SendWindow queues none. If the output exceeds
	// MaxOutput by this much, the connection fails. Default: 64 MiB.
	MaxQueuedBytes int
	// Grower is called when DATA does not fit in the output buffer. Default: append grows it.
	Grower Grower
	// Lenient reports whether to serve a request that lacks :scheme or has HTTP/1
	// connection-specific fields. By default such requests are refused, as the RFC requires.
	Lenient func([]hpack.HeaderField) bool

	// PingAfter is the idle time before a keepalive ping. PingTimeout is how long the client then
	// has to send anything. Default: 2 hours and 20 seconds.
	PingAfter, PingTimeout time.Duration
	// MinPingInterval is the minimum interval between client pings with no response frame in
	// between. The third early ping fails the connection. Default: no minimum.
	MinPingInterval time.Duration
	// PermitPingWithoutStream applies MinPingInterval also when no request is open. Otherwise such
	// pings must be two hours apart. It has no effect without MinPingInterval.
	PermitPingWithoutStream bool
}

// A Grower supplies large output buffers, so that connections need not keep their own.
type Grower interface {
	// Grow returns a buffer with the contents of b. It may have less than n bytes of free capacity.
	Grow(b []byte, n int) []byte
}

func (c *Config) setDefaults() {
	setDefault(&c.MaxStreams, maxStreamID+1)
	setDefault(&c.MaxHeaderBytes, 1<<20)
	setDefault(&c.StreamWindow, 256<<10)
	setDefault(&c.ConnWindow, 4<<20)
	setDefault(&c.MaxOutput, 256<<10)
	setDefault(&c.MaxQueuedBytes, 64<<20)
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

// Conn is the server side of one connection.
type Conn struct {
	config Config
	now    port.Instant
	err    error // nil until the connection has ended

	// Input state.
	prefaceRead int         // bytes of the client preface received
	gotSettings bool        // the client's first SETTINGS has arrived
	partial     []byte      // start of an incomplete frame; never DATA
	dataFrame   dataFrame   // the DATA frame in progress
	skip        int         // bytes left of a frame of unknown type
	block       headerBlock // the header block in progress
	decoder     *hpack.Decoder
	batch       *Batch // set during Receive

	streams    streamTable
	recvWindow int // connection-level flow-control window
	unconsumed int // body bytes received and not consumed

	out output

	credit    int64        // free overhead frames, earned by requests and responses
	cost      int          // overhead since costSince
	costSince port.Instant // see charge
	keepalive keepalive
	shutdown  shutdownState
}

// New returns a new connection. Its SETTINGS frame is already in the output, as a client may wait
// for it before sending requests.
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

// Kind is the type of an Event.
type Kind uint8

const (
	// Begin is a new request. Event.Request has its headers.
	Begin Kind = iota
	// Body is a chunk of a request body. It may be empty if End is set.
	Body
	// Trailers are the fields after the body. They end the request.
	Trailers
	// Aborted is a request that the client reset or made invalid. The owner stops working on it,
	// and calls Conn.Reset.
	Aborted
	// ConnClosed is the end of the connection and all its requests, which the owner need not end.
	// Conn.Err returns the cause. After Shutdown there may be no ConnClosed event, as the last
	// response ends the connection.
	ConnClosed
)

// Event is an input event on a connection.
type Event struct {
	Kind   Kind
	End    bool // the client has half-closed the stream
	Code   Code // set for Aborted
	Stream Stream
	// Request is set for Begin.
	Request *Request
	// Data is set for Body, and aliases the input of Receive. Pass its length to Conn.Consumed.
	Data []byte
	// Fields is set for Trailers.
	Fields []hpack.HeaderField
}

// Batch holds the events of one read. Connections can use one Batch in turn, so idle ones need
// none.
type Batch struct {
	// Events are in order of arrival, and valid until the Batch is reused.
	Events []Event
	// Backing storage for Events.
	requests []Request
	fields   []hpack.HeaderField
}

// maxRetainedEvents limits the capacity that a Batch keeps between reads.
var maxRetainedEvents = mark.NewThreshold("http2.maxRetainedEvents", 1, 4096)

func (batch *Batch) reset() {
	batch.Events = reuse(batch.Events)
	batch.requests = reuse(batch.requests)
	batch.fields = reuse(batch.fields)
}

func reuse[T any](s []T) []T {
	if cap(s) > maxRetainedEvents.Get() {
		return nil
	}
	clear(s)
	return s[:0]
}

// Receive processes the client's bytes at time now, and replaces the contents of batch with the
// resulting events. The events alias b.
func (c *Conn) Receive(now port.Instant, b []byte, batch *Batch) {
	batch.reset()
	if c.err != nil {
		return
	}
	c.now = now
	c.batch = batch
	if len(b) > 0 {
		c.keepalive.lastRead = now
		c.keepalive.pingOutstanding = false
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
	if c.err == nil && len(c.out.buf) > c.config.MaxOutput+c.config.MaxQueuedBytes {
		c.out.buf = nil
		c.fail(EnhanceYourCalm, "the client does not read its responses")
	}
	if c.err != nil {
		batch.Events = append(batch.Events, Event{Kind: ConnClosed})
	}
	c.batch = nil
}

func (c *Conn) readPreface(b []byte) []byte {
	n := min(len(preface)-c.prefaceRead, len(b))
	if string(b[:n]) != preface[c.prefaceRead:c.prefaceRead+n] {
		// Send no GOAWAY, as the peer does not speak HTTP/2.
		c.err = errors.New("received data is not HTTP/2")
		c.out.buf = nil
		return nil
	}
	c.prefaceRead += n
	return b[n:]
}

// readFrame reads the frame at the start of b, or buffers it if it is incomplete. DATA payloads are
// never buffered.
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
		c.partial = frame[:0]
		if cap(frame) > 1024 {
			c.partial = nil
		}
		c.handleFrame(h, frame[frameHeaderLen:])
		mark.Recycle(frame)
	}
	return b[n:]
}

// validateHeader reports whether the frame is allowed now. If not, it fails the connection.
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

// beginUnbuffered starts a frame whose payload needs no buffer. It returns false for other frames.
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

// fail ends the connection. Pending output is still sent, followed by a GOAWAY with the reason.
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

// Err returns the reason why the connection ended, or nil. The owner then sends the remaining
// output and half-closes the socket. It keeps reading until EOF or a timeout: unread data makes the
// kernel reset the socket, and the client could lose the last responses.
func (c *Conn) Err() error { return c.err }

// maxCostPerSecond limits the overhead that a client may cause. One unit is about the work of
// reading a frame.
const maxCostPerSecond = 10_000

// charge accounts for overhead: frames that carry no request. A normal client stays far below the
// limit, as each request and response frame earns credit for a few resets, pings and window
// updates.
func (c *Conn) charge(n int) {
	if c.credit >= int64(n) {
		c.credit -= int64(n)
		return
	}
	if c.now.Sub(c.costSince) >= time.Second {
		c.cost = 0
		c.costSince = c.now
	}
	c.cost += n
	if c.cost > maxCostPerSecond {
		c.fail(EnhanceYourCalm, "too many empty or control frames")
	}
}

// addCredit pays for a few overhead frames. Credit does not expire, as a client may open streams
// one by one and cancel them all at once.
func (c *Conn) addCredit() { c.credit += 4 }

func (c *Conn) recordResponseFrame() {
	c.addCredit()
	c.keepalive.resetStrikes = true
}
