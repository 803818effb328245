package http2

import (
	"encoding/binary"
	"math"
	"slices"
)

// output is what goes to the client.
type output struct {
	ready       []byte // whole frames, for the writer
	window      int    // how much data the client takes now, on all streams together
	firstWindow int    // and on each new one
	waiting     int    // bytes of data that wait, on all streams
	// Streams that wait for room in the connection's window or in the output: those whose data
	// waits, those whose owners have had their turn and found no room, and other owners. They are
	// served in this order. Streams that wait for a window of their own are in no queue.
	data, missed, awaiting queue
	writable               []Stream
	nudged                 bool // the answer to pingTurns has not come yet
	// shrinkTable: the next header block must say that no dynamic table is used (RFC 7541,
	// section 4.2).
	shrinkTable bool
}

// Output hands over what is to be sent, whole frames, and takes an empty buffer for what comes
// next. The writer calls it again with the buffer that it has sent, until nothing comes. With nil
// it takes the memory of a connection away that has been idle for a while.
func (c *Conn) Output(empty []byte) []byte {
	if empty == nil {
		c.streams.trim()
	}
	b := c.out.ready
	c.out.ready = empty[:0]
	c.flow()
	return b
}

// Pending says how many bytes are ready for Output.
func (c *Conn) Pending() int { return len(c.out.ready) }

// Full says that the reader should wait for the writer before it reads on: then a client that does
// not read its answers can't ask for more. Data alone does not fill the output so far. So a client
// that takes large answers slowly is still heard.
func (c *Conn) Full() bool { return len(c.out.ready) >= fullOutputs*c.config.MaxOutput }

// fullOutputs is how many times MaxOutput makes the output Full.
const fullOutputs = 16

// Open is how many requests the owner has not ended.
func (c *Conn) Open() int { return len(c.streams.open) }

// Answerable says whether the client still waits for an answer to this request.
func (c *Conn) Answerable(name Stream) bool {
	s := c.streams.get(name)
	return s != nil && !s.deaf()
}

// answer returns the stream if an answer to it is still wanted. If not, an answer that ends also
// ends the request.
func (c *Conn) answer(name Stream, end bool) *stream {
	s := c.streams.get(name)
	if s == nil || s.ended {
		return nil
	}
	if s.aborted {
		if end {
			c.remove(s)
		}
		return nil
	}
	return s
}

// Headers sends a header block that AppendField has made: the answer's first, or its trailers,
// which end it. Trailers wait behind data.
func (c *Conn) Headers(name Stream, block []byte, end bool) {
	s := c.answer(name, end)
	if s == nil {
		return
	}
	c.answered()
	if s.waits() > 0 {
		if !end {
			panic("http2: headers in the middle of an answer")
		}
		s.trailers = append([]byte(nil), block...)
		s.ended = true
		return
	}
	c.sendHeaders(s.ID, block, end)
	if end {
		c.finish(s)
	}
}

func (c *Conn) sendHeaders(id uint32, block []byte, end bool) {
	b := c.out.ready
	kind, flags := byte(frameHeaders), byte(0)
	if end {
		flags = flagEndStream
	}
	if c.out.shrinkTable {
		block = append([]byte{0x20}, block...)
		c.out.shrinkTable = false
	}
	for len(block) > maxFrame {
		b = append(appendHeader(b, maxFrame, kind, flags, id), block[:maxFrame]...)
		block = block[maxFrame:]
		kind, flags = frameContinuation, 0
	}
	b = appendHeader(b, len(block), kind, flags|flagEndHeaders, id)
	c.out.ready = append(b, block...)
}

// Data sends a part of an answer's body, which is made of parts. They are copied. It returns false
// if some of it waits. Then an answer without end should not go on before Writable has named the
// stream, and Answerable said yes.
func (c *Conn) Data(name Stream, end bool, parts ...[]byte) bool {
	s := c.answer(name, end)
	if s == nil {
		return true
	}
	n := 0
	for _, p := range parts {
		n += len(p)
	}
	if n == 0 && !end {
		return s.waits() == 0
	}
	s.turn = max(s.turn-n, 0)
	if s.waits() == 0 && (n == 0 || n <= min(s.window, c.out.window) && c.room() > 0) {
		s.window -= n
		c.out.window -= n
		c.out.place(s)
		c.sendData(s.ID, end, n, parts)
		if end {
			c.finish(s)
		}
		return true
	}
	if s.sent > 0 {
		s.waiting = s.waiting[:copy(s.waiting, s.waiting[s.sent:])]
		s.sent = 0
	}
	s.waiting = slices.Grow(s.waiting, n)
	for _, p := range parts {
		s.waiting = append(s.waiting, p...)
	}
	c.out.waiting += n
	s.ended = end
	c.out.place(s)
	c.flow()
	return false
}

// sendData writes n bytes as DATA frames.
func (c *Conn) sendData(id uint32, end bool, n int, parts [][]byte) {
	b := c.out.ready
	if cap(b)-len(b) < n && c.config.Grower != nil {
		b = c.config.Grower.Grow(b, n)
	}
	part := []byte(nil)
	for {
		size := min(n, maxFrame)
		n -= size
		flags := byte(0)
		if end && n == 0 {
			flags = flagEndStream
		}
		b = appendHeader(b, size, frameData, flags, id)
		for size > 0 {
			for len(part) == 0 {
				part, parts = parts[0], parts[1:]
			}
			m := min(size, len(part))
			b = append(b, part[:m]...)
			part = part[m:]
			size -= m
		}
		c.answered()
		if n == 0 {
			break
		}
	}
	c.out.ready = b
}

// flow sends waiting data, a frame of each stream in turn, as far as the client's windows and the
// output have room.
func (c *Conn) flow() {
	o := &c.out
	for o.data.first != nil && c.room() > 0 && c.err == nil {
		s := o.data.first
		n := min(s.waits(), s.window, o.window, maxFrame)
		data := s.waiting[s.sent : s.sent+n]
		s.sent += n
		s.window -= n
		o.window -= n
		o.waiting -= n
		left := s.waits()
		c.sendData(s.ID, s.ended && left == 0 && s.trailers == nil, n, [][]byte{data})
		if o.data.first = s.next; left > 0 && s.window > 0 {
			continue
		}
		s.dequeue()
		if left > 0 {
			continue
		}
		s.waiting, s.sent = nil, 0
		switch {
		case s.trailers != nil:
			c.sendHeaders(s.ID, s.trailers, true)
			c.finish(s)
		case s.ended:
			c.finish(s)
		default:
			c.list(s)
		}
	}
}

func (o *output) dropWaiting(s *stream) {
	s.dequeue()
	o.waiting -= s.waits()
	s.waiting, s.sent, s.trailers = nil, 0, nil
}

// Reset ends a request without an answer, or without the rest of it. After Aborted it says that the
// work is over; the code means nothing then.
func (c *Conn) Reset(name Stream, code Code) {
	s := c.streams.get(name)
	if s == nil {
		return
	}
	if !s.aborted {
		c.sendReset(s.ID, code)
		if !s.heardAll {
			c.streams.pardon(s.ID)
		}
	}
	c.remove(s)
}

// GiveUp resets a request whose owner may still work on it, such as one whose time is over. It
// keeps its place until the owner ends it, and answers to it are dropped.
func (c *Conn) GiveUp(name Stream, code Code) {
	s := c.streams.get(name)
	if s == nil || s.deaf() {
		return
	}
	c.sendReset(s.ID, code)
	if !s.heardAll {
		c.streams.pardon(s.ID)
	}
	c.out.dropWaiting(s)
	s.aborted = true
	c.streams.aborted++
	c.wake(s)
}

// finish ends a request whose whole answer is in the output. A client that still sends its body is
// told to stop (RFC 9113, section 8.1).
func (c *Conn) finish(s *stream) {
	if !s.heardAll {
		c.sendReset(s.ID, NoError)
		c.streams.pardon(s.ID)
	}
	c.remove(s)
}

func (c *Conn) remove(s *stream) {
	c.out.dropWaiting(s)
	c.streams.remove(s)
	c.sayGoodbye()
}

func (c *Conn) sendReset(id uint32, code Code) {
	c.out.ready = appendNumber(c.out.ready, frameReset, id, uint32(code))
}

func (c *Conn) sendGoAway(last uint32, code Code, reason string) {
	b := appendHeader(c.out.ready, 8+len(reason), frameGoAway, 0, 0)
	b = binary.BigEndian.AppendUint32(b, last)
	b = binary.BigEndian.AppendUint32(b, uint32(code))
	c.out.ready = append(b, reason...)
}

func (c *Conn) sendSettings() {
	b := c.out.ready
	start := len(b)
	b = appendHeader(b, 0, frameSettings, 0, 0)
	if c.config.MaxStreams <= math.MaxInt32 { // clients in Java read a larger number as negative
		b = appendSetting(b, settingMaxStreams, c.config.MaxStreams)
	}
	b = appendSetting(b, settingInitialWindow, uint32(c.config.InitialWindow))
	b = appendSetting(b, settingMaxHeaderList, uint32(c.config.MaxHeaderBytes))
	b[start+2] = byte(len(b) - start - headerBytes)
	if more := c.config.ConnWindow - firstWindow; more > 0 {
		b = appendNumber(b, frameWindow, 0, uint32(more))
	}
	c.out.ready = b
}

func appendSetting(b []byte, id uint16, v uint32) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(b, id), v)
}
