package http2

import "encoding/binary"

// inbound is how much body a client may send on one stream.
type inbound struct {
	left     int // what it may send now
	consumed int // what it will be told of that it may send again
	window   int // its current size
	paused   bool
}

// replenish returns what was consumed to the client, and opens the stream's window fully.
func (c *Conn) replenish(s *stream) {
	q := &s.quota
	n := q.consumed + c.config.StreamWindow - q.window
	if n > 0 && !q.paused && !s.heardAll && !s.deaf() {
		*q = inbound{left: q.left + n, window: c.config.StreamWindow}
		c.out.ready = appendNumber(c.out.ready, frameWindow, s.ID, uint32(n))
	}
}

// Pause withholds the window updates of one stream, or with false sends them at once. The other
// streams are not affected.
func (c *Conn) Pause(name Stream, paused bool) {
	if s := c.streams.get(name); s != nil && c.err == nil {
		s.quota.paused = paused
		c.replenish(s)
	}
}

// InitialWindow returns Config.InitialWindow, or its default.
func (c *Conn) InitialWindow() int { return c.config.InitialWindow }

// Consumed lets the client send as many more bytes of body as the owner has dealt with. Each byte
// of Event.Data must be consumed once, also those of a request that is over.
func (c *Conn) Consumed(name Stream, n int) {
	if c.err != nil || n == 0 {
		return
	}
	c.held -= n
	c.openWindow()
	if s := c.streams.get(name); s != nil {
		if s.quota.consumed += n; s.quota.consumed >= s.quota.window/2 {
			c.replenish(s)
		}
	}
}

// Windows returns the state of the connection's flow control, in bytes: what the client may send,
// what it has sent that is not consumed, and what may be sent to it.
func (c *Conn) Windows() (in, held, out int) { return c.quota, c.held, c.out.window }

// heldWindows is how many times Config.ConnWindow may have come without being consumed.
const heldWindows = 8

// openWindow fills the connection's window up once half of it is used.
func (c *Conn) openWindow() {
	window := int64(c.config.ConnWindow)
	full := int(min(window, heldWindows*window-int64(c.held)))
	if full > c.quota && c.quota <= full/2 {
		c.out.ready = appendNumber(c.out.ready, frameWindow, 0, uint32(full-c.quota))
		c.quota = full
	}
}

// body is a DATA frame that has begun.
type body struct {
	left    int    // bytes that are still to come
	padding int    // how many of them are padding; -1: the first of them says it
	end     bool   // END_STREAM
	to      Stream // zero: nobody wants it
}

func (c *Conn) beginBody(h header) {
	switch {
	case c.streams.idle(h.stream):
		c.fail(ProtocolError, "DATA on a stream that is not open")
	case h.length > c.quota:
		c.fail(FlowControlError, "DATA exceeds the connection's flow-control window")
	case h.flags&flagPadded != 0 && h.length == 0:
		c.fail(FrameSizeError, "DATA without its padding")
	}
	if c.err != nil {
		return
	}
	c.quota -= h.length
	c.held += h.length
	c.openWindow()
	c.body = body{left: h.length, end: h.flags&flagEndStream != 0}
	switch s := c.streams.find(h.stream); {
	case s != nil && s.ended, (s == nil || s.aborted) && c.excused(h.stream):
		if h.length == 0 { // a window's worth of small messages may have been under way
			c.charge(1)
		}
	case s == nil:
		c.charge(1)
		c.sendReset(h.stream, StreamClosed)
	case s.heardAll || s.aborted:
		c.abort(s, StreamClosed)
	case h.length > s.quota.left+max(firstWindow-c.config.InitialWindow, 0): // sent before SETTINGS
		c.abort(s, FlowControlError)
	default:
		s.quota.left -= h.length
		c.body.to = s.Stream
	}
	if h.flags&flagPadded != 0 {
		c.body.padding = -1
	} else {
		c.measureBody()
	}
}

// excused says whether the client may have sent frames of this stream before it heard that nobody
// wants them.
func (c *Conn) excused(id uint32) bool {
	return c.goodbye.final && id > c.goodbye.last || c.streams.forgiven(id)
}

// measureBody is called once it is known how much of a DATA frame is data.
func (c *Conn) measureBody() {
	n := c.body.left - c.body.padding
	s := c.streams.get(c.body.to)
	if s == nil {
		return
	}
	if !s.fits(n, c.body.end) {
		c.abort(s, ProtocolError)
		c.body.to = Stream{}
		return
	}
	if n == 0 {
		if c.body.end {
			c.deliver(nil, true)
		} else {
			c.charge(1)
		}
	}
}

// readBody reads what is at the beginning of b of the DATA frame.
func (c *Conn) readBody(b []byte) []byte {
	d := &c.body
	if d.padding < 0 {
		d.left--
		if d.padding = int(b[0]); d.padding > d.left {
			c.fail(ProtocolError, "more padding than payload")
			return nil
		}
		c.Consumed(d.to, 1+d.padding)
		c.measureBody()
		return b[1:]
	}
	n := min(len(b), d.left)
	data := b[:max(min(n, d.left-d.padding), 0)]
	if d.left -= n; len(data) > 0 {
		c.deliver(data, d.end && d.left <= d.padding)
	}
	return b[n:]
}

func (c *Conn) deliver(data []byte, end bool) {
	s := c.streams.get(c.body.to)
	if s == nil || s.deaf() {
		c.Consumed(Stream{}, len(data))
		return
	}
	s.heardAll = end
	c.in.Events = append(c.in.Events, Event{Kind: Body, End: end, Stream: s.Stream, Data: data})
}

// abort ends a request that the client has made invalid.
func (c *Conn) abort(s *stream, code Code) {
	if c.charge(1); c.err != nil {
		return
	}
	c.sendReset(s.ID, code)
	if !s.heardAll && !s.aborted {
		c.streams.pardon(s.ID)
	}
	c.giveUp(s, code)
}

// giveUp tells the owner that the client wants no answer any more.
func (c *Conn) giveUp(s *stream, code Code) {
	switch {
	case s.aborted:
	case s.ended:
		c.remove(s)
	default:
		c.out.dropWaiting(s)
		s.aborted = true
		c.streams.aborted++
		c.wake(s)
		c.in.Events = append(c.in.Events, Event{Kind: Aborted, Stream: s.Stream, Code: code})
	}
}

// streamError answers a frame that is wrong for its stream alone.
func (c *Conn) streamError(id uint32, code Code, reason string) {
	if c.streams.idle(id) {
		c.fail(code, reason)
	} else if s := c.streams.find(id); s != nil {
		c.abort(s, code)
	} else {
		c.charge(1)
		c.sendReset(id, code)
	}
}

// dependsOn reads the stream that another one depends on.
func dependsOn(priority []byte) uint32 { return binary.BigEndian.Uint32(priority) & maxStreamID }

func (c *Conn) handlePriority(h header, p []byte) {
	c.charge(1)
	switch {
	case h.stream == 0:
		c.fail(ProtocolError, "PRIORITY without a stream")
	case len(p) != 5:
		c.streamError(h.stream, FrameSizeError, "invalid PRIORITY size")
	case dependsOn(p) == h.stream:
		c.streamError(h.stream, ProtocolError, "a stream that depends on itself")
	}
}

func (c *Conn) handleReset(h header, p []byte) {
	switch {
	case len(p) != 4:
		c.fail(FrameSizeError, "invalid RST_STREAM size")
		return
	case c.streams.idle(h.stream):
		c.fail(ProtocolError, "RST_STREAM on a stream that is not open")
		return
	}
	if s := c.streams.find(h.stream); s != nil && !s.aborted {
		c.giveUp(s, Code(binary.BigEndian.Uint32(p)))
	} else {
		c.charge(1)
	}
}

func (c *Conn) handleGoAway(h header, p []byte) {
	c.charge(1)
	switch {
	case h.stream != 0:
		c.fail(ProtocolError, "GOAWAY on a stream")
	case len(p) < 8:
		c.fail(FrameSizeError, "invalid GOAWAY size")
	}
	// A client says by it that it takes no more pushes. There are none.
}

func (c *Conn) handleWindow(h header, p []byte) {
	c.charge(1)
	if len(p) != 4 {
		c.fail(FrameSizeError, "invalid WINDOW_UPDATE size")
		return
	}
	n := int(binary.BigEndian.Uint32(p) & maxWindow)
	switch s := c.streams.find(h.stream); {
	case h.stream == 0 && n == 0:
		c.fail(ProtocolError, "WINDOW_UPDATE with a zero increment")
	case h.stream == 0 && c.out.window+n > maxWindow:
		c.fail(FlowControlError, "the connection's window is too large")
	case h.stream == 0:
		c.out.window += n
	case n == 0:
		c.streamError(h.stream, ProtocolError, "WINDOW_UPDATE with a zero increment")
	case s == nil:
		if c.streams.idle(h.stream) {
			c.fail(ProtocolError, "WINDOW_UPDATE on a stream that is not open")
		}
	case s.window+n > maxWindow:
		c.abort(s, FlowControlError)
	default:
		s.window += n
		c.out.place(s)
	}
	c.flow()
}

func (c *Conn) handleSettings(h header, p []byte) {
	switch {
	case h.stream != 0:
		c.fail(ProtocolError, "SETTINGS on a stream")
	case h.flags&flagAck != 0 && len(p) != 0 || len(p)%settingBytes != 0:
		c.fail(FrameSizeError, "invalid SETTINGS size")
	}
	c.charge(1 + len(p)/64)
	window := c.out.firstWindow
	for ; len(p) > 0 && c.err == nil; p = p[settingBytes:] {
		switch id, v := binary.BigEndian.Uint16(p), binary.BigEndian.Uint32(p[2:]); id {
		case settingTableSize:
			c.out.shrinkTable = c.out.shrinkTable || v < tableBytes
		case settingPush:
			if v > 1 {
				c.fail(ProtocolError, "SETTINGS_ENABLE_PUSH is neither 0 nor 1")
			}
		case settingInitialWindow:
			if v > maxWindow {
				c.fail(FlowControlError, "SETTINGS_INITIAL_WINDOW_SIZE is too large")
			}
			window = int(v)
		case settingMaxFrame:
			if v < maxFrame || v >= 1<<24 {
				c.fail(ProtocolError, "SETTINGS_MAX_FRAME_SIZE is out of range")
			}
		}
	}
	if c.err != nil || h.flags&flagAck != 0 {
		return
	}
	c.settled = true
	c.out.ready = appendHeader(c.out.ready, 0, frameSettings, flagAck, 0)
	if window != c.out.firstWindow {
		c.changeWindows(window)
	}
}

// changeWindows changes those of all streams, which may make them negative (RFC 9113, section
// 6.9.2).
func (c *Conn) changeWindows(first int) {
	c.charge(len(c.streams.slots) / 16)
	change := first - c.out.firstWindow
	c.out.firstWindow = first
	for _, s := range c.streams.slots {
		if s.ID == 0 {
			continue
		}
		if s.window += change; s.window > maxWindow {
			c.fail(FlowControlError, "the window of a stream is too large")
			return
		}
		c.out.place(s)
	}
	c.flow()
}
