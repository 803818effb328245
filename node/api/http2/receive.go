package http2

import "encoding/binary"

// recvFlow is the inbound flow-control state of a stream, in bytes.
type recvFlow struct {
	available int // the client may send this much now
	consumed  int // consumed, but not yet returned by WINDOW_UPDATE
	window    int // current window size
	paused    bool
}

// replenishStreamWindow returns the consumed bytes to the client, and grows the window to
// StreamWindow.
func (c *Conn) replenishStreamWindow(s *stream) {
	recv := &s.recv
	n := recv.consumed + c.config.StreamWindow - recv.window
	if n > 0 && !recv.paused && !s.requestEnded && !s.abortedOrEnded() {
		*recv = recvFlow{available: recv.available + n, window: c.config.StreamWindow}
		c.out.buf = appendUint32Frame(c.out.buf, frameWindowUpdate, s.ID, uint32(n))
	}
}

// Pause withholds the window updates of one stream, or with false sends them at once. The other
// streams are not affected.
func (c *Conn) Pause(id Stream, paused bool) {
	if s := c.streams.get(id); s != nil && c.err == nil {
		s.recv.paused = paused
		c.replenishStreamWindow(s)
	}
}

// InitialWindow returns Config.InitialWindow, or its default.
func (c *Conn) InitialWindow() int { return c.config.InitialWindow }

// Consumed returns n processed body bytes to the client's flow-control windows. Each byte of
// Event.Data must be consumed once, even if its request has ended.
func (c *Conn) Consumed(id Stream, n int) {
	if c.err != nil || n == 0 {
		return
	}
	c.unconsumed -= n
	c.replenishConnWindow()
	if s := c.streams.get(id); s != nil {
		s.recv.consumed += n
		if s.recv.consumed >= s.recv.window/2 {
			c.replenishStreamWindow(s)
		}
	}
}

// Windows returns the connection's flow-control state in bytes: the receive window, the unconsumed
// data and the send window.
func (c *Conn) Windows() (in, unconsumed, out int) { return c.recvWindow, c.unconsumed, c.out.window }

// maxUnconsumedWindows limits unconsumed data, as a multiple of Config.ConnWindow.
const maxUnconsumedWindows = 8

// replenishConnWindow refills the connection's window once half of it is used.
func (c *Conn) replenishConnWindow() {
	window := int64(c.config.ConnWindow)
	target := int(min(window, maxUnconsumedWindows*window-int64(c.unconsumed)))
	if target > c.recvWindow && c.recvWindow <= target/2 {
		c.out.buf = appendUint32Frame(c.out.buf, frameWindowUpdate, 0, uint32(target-c.recvWindow))
		c.recvWindow = target
	}
}

// dataFrame is a partially read DATA frame.
type dataFrame struct {
	remaining int // payload bytes not yet read
	padding   int // padding within remaining; -1 until the pad length is read
	endStream bool
	stream    Stream // zero if the payload is discarded
}

func (c *Conn) beginDataFrame(h frameHeader) {
	switch {
	case c.streams.idle(h.stream):
		c.fail(ProtocolError, "DATA on a stream that is not open")
	case h.length > c.recvWindow:
		c.fail(FlowControlError, "DATA exceeds the connection's flow-control window")
	case h.flags&flagPadded != 0 && h.length == 0:
		c.fail(FrameSizeError, "DATA without its padding")
	}
	if c.err != nil {
		return
	}
	c.recvWindow -= h.length
	c.unconsumed += h.length
	c.replenishConnWindow()
	c.dataFrame = dataFrame{remaining: h.length, endStream: h.flags&flagEndStream != 0}
	switch s := c.streams.find(h.stream); {
	case s != nil && s.responseEnded, (s == nil || s.aborted) && c.toleratesFrames(h.stream):
		if h.length == 0 { // a full window of small messages may have been in flight
			c.charge(1)
		}
	case s == nil:
		c.charge(1)
		c.sendReset(h.stream, StreamClosed)
	case s.requestEnded || s.aborted:
		c.abort(s, StreamClosed)
	case h.length > s.recv.available+max(defaultWindow-c.config.InitialWindow, 0): // sent before SETTINGS
		c.abort(s, FlowControlError)
	default:
		s.recv.available -= h.length
		c.dataFrame.stream = s.Stream
	}
	if h.flags&flagPadded != 0 {
		c.dataFrame.padding = -1
	} else {
		c.checkDataLength()
	}
}

// toleratesFrames reports whether the client may have sent frames on the stream before it saw the
// server's RST_STREAM or GOAWAY.
func (c *Conn) toleratesFrames(id uint32) bool {
	return c.shutdown.finalSent && id > c.shutdown.lastStreamID || c.streams.recentlyReset(id)
}

// checkDataLength checks a DATA frame against content-length, once its padding is known. It also
// handles empty frames.
func (c *Conn) checkDataLength() {
	n := c.dataFrame.remaining - c.dataFrame.padding
	s := c.streams.get(c.dataFrame.stream)
	if s == nil {
		return
	}
	if !s.countBody(n, c.dataFrame.endStream) {
		c.abort(s, ProtocolError)
		c.dataFrame.stream = Stream{}
		return
	}
	if n == 0 {
		if c.dataFrame.endStream {
			c.deliver(nil, true)
		} else {
			c.charge(1)
		}
	}
}

// readDataFrame reads the next part of the current DATA frame, and returns the rest of b.
func (c *Conn) readDataFrame(b []byte) []byte {
	d := &c.dataFrame
	if d.padding < 0 {
		d.remaining--
		d.padding = int(b[0])
		if d.padding > d.remaining {
			c.fail(ProtocolError, "more padding than payload")
			return nil
		}
		c.Consumed(d.stream, 1+d.padding)
		c.checkDataLength()
		return b[1:]
	}
	n := min(len(b), d.remaining)
	data := b[:max(min(n, d.remaining-d.padding), 0)]
	d.remaining -= n
	if len(data) > 0 {
		c.deliver(data, d.endStream && d.remaining <= d.padding)
	}
	return b[n:]
}

func (c *Conn) deliver(data []byte, end bool) {
	s := c.streams.get(c.dataFrame.stream)
	if s == nil || s.abortedOrEnded() {
		c.Consumed(Stream{}, len(data))
		return
	}
	s.requestEnded = end
	c.batch.Events = append(c.batch.Events, Event{Kind: Body, End: end, Stream: s.Stream, Data: data})
}

// abort resets a stream after a stream error by the client.
func (c *Conn) abort(s *stream, code Code) {
	c.charge(1)
	if c.err != nil {
		return
	}
	c.sendReset(s.ID, code)
	if !s.requestEnded && !s.aborted {
		c.streams.recordReset(s.ID)
	}
	c.notifyAborted(s, code)
}

// notifyAborted emits an Aborted event, or removes the stream if its owner has already ended it.
func (c *Conn) notifyAborted(s *stream, code Code) {
	switch {
	case s.aborted:
	case s.responseEnded:
		c.remove(s)
	default:
		c.out.dropQueued(s)
		s.aborted = true
		c.streams.aborted++
		c.wakeWriter(s)
		c.batch.Events = append(c.batch.Events, Event{Kind: Aborted, Stream: s.Stream, Code: code})
	}
}

// streamError handles an invalid frame that affects only its stream.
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

// streamDependency parses the stream dependency of a priority field.
func streamDependency(priority []byte) uint32 { return binary.BigEndian.Uint32(priority) & maxStreamID }

func (c *Conn) handlePriority(h frameHeader, p []byte) {
	c.charge(1)
	switch {
	case h.stream == 0:
		c.fail(ProtocolError, "PRIORITY without a stream")
	case len(p) != 5:
		c.streamError(h.stream, FrameSizeError, "invalid PRIORITY size")
	case streamDependency(p) == h.stream:
		c.streamError(h.stream, ProtocolError, "a stream that depends on itself")
	}
}

func (c *Conn) handleRSTStream(h frameHeader, p []byte) {
	switch {
	case len(p) != 4:
		c.fail(FrameSizeError, "invalid RST_STREAM size")
		return
	case c.streams.idle(h.stream):
		c.fail(ProtocolError, "RST_STREAM on a stream that is not open")
		return
	}
	if s := c.streams.find(h.stream); s != nil && !s.aborted {
		c.notifyAborted(s, Code(binary.BigEndian.Uint32(p)))
	} else {
		c.charge(1)
	}
}

func (c *Conn) handleGoAway(h frameHeader, p []byte) {
	c.charge(1)
	switch {
	case h.stream != 0:
		c.fail(ProtocolError, "GOAWAY on a stream")
	case len(p) < 8:
		c.fail(FrameSizeError, "invalid GOAWAY size")
	}
	// A client's GOAWAY only stops pushes, and this server sends none.
}

func (c *Conn) handleWindowUpdate(h frameHeader, p []byte) {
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
	case s.sendWindow+n > maxWindow:
		c.abort(s, FlowControlError)
	default:
		s.sendWindow += n
		c.out.requeue(s)
	}
	c.sendQueuedData()
}

func (c *Conn) handleSettings(h frameHeader, p []byte) {
	switch {
	case h.stream != 0:
		c.fail(ProtocolError, "SETTINGS on a stream")
	case h.flags&flagAck != 0 && len(p) != 0 || len(p)%settingLen != 0:
		c.fail(FrameSizeError, "invalid SETTINGS size")
	}
	c.charge(1 + len(p)/64)
	window := c.out.initialWindow
	for ; len(p) > 0 && c.err == nil; p = p[settingLen:] {
		switch id, v := binary.BigEndian.Uint16(p), binary.BigEndian.Uint32(p[2:]); id {
		case settingTableSize:
			c.out.shrinkTable = c.out.shrinkTable || v < headerTableSize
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
			if v < maxFrameSize || v >= 1<<24 {
				c.fail(ProtocolError, "SETTINGS_MAX_FRAME_SIZE is out of range")
			}
		}
	}
	if c.err != nil || h.flags&flagAck != 0 {
		return
	}
	c.gotSettings = true
	c.out.buf = appendHeader(c.out.buf, 0, frameSettings, flagAck, 0)
	if window != c.out.initialWindow {
		c.setInitialSendWindow(window)
	}
}

// setInitialSendWindow adjusts the send windows of all streams, which may make them negative (RFC
// 9113, section 6.9.2).
func (c *Conn) setInitialSendWindow(size int) {
	c.charge(len(c.streams.slots) / 16)
	delta := size - c.out.initialWindow
	c.out.initialWindow = size
	for _, s := range c.streams.slots {
		if s.ID == 0 {
			continue
		}
		s.sendWindow += delta
		if s.sendWindow > maxWindow {
			c.fail(FlowControlError, "the window of a stream is too large")
			return
		}
		c.out.requeue(s)
	}
	c.sendQueuedData()
}
