package http2

import (
	"encoding/binary"
	"math"
	"slices"
)

// output is the sending state of a connection.
type output struct {
	buf           []byte // complete frames for the writer
	window        int    // connection-level send window
	initialWindow int    // send window of a new stream
	queuedBytes   int    // queued DATA of all streams
	dataBytes     int64  // DATA of all streams that has entered buf
	// Streams that wait for the connection's window or for output space, by priority: those with
	// queued data, those that were woken but found no capacity, and other callers of Await. A
	// stream that waits for its own window is in no queue.
	dataQueue, retryQueue, writerQueue streamQueue
	writable                           []Stream
	schedulePingPending                bool // pingSchedule is not yet acknowledged
	// shrinkTable is set if the next header block must set the dynamic table size to 0 (RFC 7541,
	// section 4.2).
	shrinkTable bool
}

// Output returns the complete frames to send, in exchange for an empty buffer. The writer calls it
// again with the written buffer, until the result is empty. Passing nil releases the memory of an
// idle connection.
func (c *Conn) Output(empty []byte) []byte {
	if empty == nil {
		c.streams.trim()
	}
	b := c.out.buf
	c.out.buf = empty[:0]
	c.sendQueuedData()
	return b
}

// Pending returns the number of bytes ready for Output.
func (c *Conn) Pending() int { return len(c.out.buf) }

// Full reports whether the reader should wait for the writer, so that a client that reads no
// responses cannot send more requests. DATA alone never fills the output, so a client that reads
// large responses slowly is still served.
func (c *Conn) Full() bool { return len(c.out.buf) >= fullOutputFactor*c.config.MaxOutput }

// fullOutputFactor is the threshold of Full, as a multiple of MaxOutput.
const fullOutputFactor = 16

// Open returns the number of requests that the owner has not ended.
func (c *Conn) Open() int { return len(c.streams.open) }

// AwaitsResponse reports whether the client still waits for a response to the request.
func (c *Conn) AwaitsResponse(id Stream) bool {
	s := c.streams.get(id)
	return s != nil && !s.abortedOrEnded()
}

// responseStream returns the stream, or nil if its response is to be dropped. If end is set, it
// removes an aborted stream.
func (c *Conn) responseStream(id Stream, end bool) *stream {
	s := c.streams.get(id)
	if s == nil || s.responseEnded {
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

// Headers sends a block built by AppendField: the response header, or the trailers, which end the
// response. Trailers wait behind queued data.
func (c *Conn) Headers(id Stream, block []byte, end bool) {
	s := c.responseStream(id, end)
	if s == nil {
		return
	}
	c.recordResponseFrame()
	if s.queuedLen() > 0 {
		if !end {
			panic("http2: headers in the middle of a response")
		}
		s.trailers = append([]byte(nil), block...)
		s.responseEnded = true
		return
	}
	c.sendHeaders(s.ID, block, end)
	if end {
		c.finish(s)
	}
}

func (c *Conn) sendHeaders(id uint32, block []byte, end bool) {
	b := c.out.buf
	kind, flags := byte(frameHeaders), byte(0)
	if end {
		flags = flagEndStream
	}
	if c.out.shrinkTable {
		block = append([]byte{0x20}, block...)
		c.out.shrinkTable = false
	}
	for len(block) > maxFrameSize {
		b = append(appendHeader(b, maxFrameSize, kind, flags, id), block[:maxFrameSize]...)
		block = block[maxFrameSize:]
		kind, flags = frameContinuation, 0
	}
	b = appendHeader(b, len(block), kind, flags|flagEndHeaders, id)
	c.out.buf = append(b, block...)
}

// Data copies parts into the response body. It returns false if it had to queue them. The owner
// should then send more only once Writable returns the stream and AwaitsResponse is still true.
func (c *Conn) Data(id Stream, end bool, parts ...[]byte) bool {
	s := c.responseStream(id, end)
	if s == nil {
		return true
	}
	n := 0
	for _, p := range parts {
		n += len(p)
	}
	if n == 0 && !end {
		return s.queuedLen() == 0
	}
	s.quantum = max(s.quantum-n, 0)
	if s.queuedLen() == 0 && (n == 0 || n <= min(s.sendWindow, c.out.window) && c.sendCapacity() > 0) {
		s.sendWindow -= n
		c.out.window -= n
		c.out.requeue(s)
		c.sendData(s, end, n, parts)
		if end {
			c.finish(s)
		}
		return true
	}
	if s.queuedOffset > 0 {
		s.queued = s.queued[:copy(s.queued, s.queued[s.queuedOffset:])]
		s.queuedOffset = 0
	}
	s.queued = slices.Grow(s.queued, n)
	for _, p := range parts {
		s.queued = append(s.queued, p...)
	}
	c.out.queuedBytes += n
	s.responseEnded = end
	c.out.requeue(s)
	c.sendQueuedData()
	return false
}

// sendData writes n bytes as DATA frames.
func (c *Conn) sendData(s *stream, end bool, n int, parts [][]byte) {
	c.out.dataBytes += int64(n)
	s.progress = c.out.dataBytes
	b := c.out.buf
	if cap(b)-len(b) < n && c.config.Grower != nil {
		b = c.config.Grower.Grow(b, n)
	}
	part := []byte(nil)
	for {
		size := min(n, maxFrameSize)
		n -= size
		flags := byte(0)
		if end && n == 0 {
			flags = flagEndStream
		}
		b = appendHeader(b, size, frameData, flags, s.ID)
		for size > 0 {
			for len(part) == 0 {
				part, parts = parts[0], parts[1:]
			}
			m := min(size, len(part))
			b = append(b, part[:m]...)
			part = part[m:]
			size -= m
		}
		c.recordResponseFrame()
		if n == 0 {
			break
		}
	}
	c.out.buf = b
}

// sendQueuedData sends queued data round-robin, one frame per stream, as far as the windows and the
// output allow.
func (c *Conn) sendQueuedData() {
	o := &c.out
	for o.dataQueue.first != nil && c.sendCapacity() > 0 && c.err == nil {
		s := o.dataQueue.first
		n := min(s.queuedLen(), s.sendWindow, o.window, maxFrameSize)
		data := s.queued[s.queuedOffset : s.queuedOffset+n]
		s.queuedOffset += n
		s.sendWindow -= n
		o.window -= n
		o.queuedBytes -= n
		remaining := s.queuedLen()
		c.sendData(s, s.responseEnded && remaining == 0 && s.trailers == nil, n, [][]byte{data})
		o.dataQueue.first = s.next
		if remaining > 0 && s.sendWindow > 0 {
			continue
		}
		s.dequeue()
		if remaining > 0 {
			continue
		}
		s.queued = nil
		s.queuedOffset = 0
		switch {
		case s.trailers != nil:
			c.sendHeaders(s.ID, s.trailers, true)
			c.finish(s)
		case s.responseEnded:
			c.finish(s)
		default:
			c.markWritable(s)
		}
	}
}

func (o *output) dropQueued(s *stream) {
	s.dequeue()
	o.queuedBytes -= s.queuedLen()
	s.queued = nil
	s.queuedOffset = 0
	s.trailers = nil
}

// Reset ends a request without a complete response. After Aborted it signals that the owner's work
// is done, and code is ignored.
func (c *Conn) Reset(id Stream, code Code) {
	s := c.streams.get(id)
	if s == nil {
		return
	}
	if !s.aborted {
		c.sendReset(s.ID, code)
		if !s.requestEnded {
			c.streams.recordReset(s.ID)
		}
	}
	c.remove(s)
}

// Abort resets a request that its owner may still be handling, such as one that timed out. The
// request keeps its slot until the owner ends it, and responses to it are dropped.
func (c *Conn) Abort(id Stream, code Code) {
	s := c.streams.get(id)
	if s == nil || s.abortedOrEnded() {
		return
	}
	c.sendReset(s.ID, code)
	if !s.requestEnded {
		c.streams.recordReset(s.ID)
	}
	c.out.dropQueued(s)
	s.aborted = true
	c.streams.aborted++
	c.wakeWriter(s)
}

// finish ends a request whose response is complete. If the client is still sending, a reset stops
// it (RFC 9113, section 8.1).
func (c *Conn) finish(s *stream) {
	if !s.requestEnded {
		c.sendReset(s.ID, NoError)
		c.streams.recordReset(s.ID)
	}
	c.remove(s)
}

func (c *Conn) remove(s *stream) {
	c.out.dropQueued(s)
	c.streams.remove(s)
	c.advanceShutdown()
}

func (c *Conn) sendReset(id uint32, code Code) {
	c.out.buf = appendUint32Frame(c.out.buf, frameRSTStream, id, uint32(code))
}

func (c *Conn) sendGoAway(last uint32, code Code, reason string) {
	b := appendHeader(c.out.buf, 8+len(reason), frameGoAway, 0, 0)
	b = binary.BigEndian.AppendUint32(b, last)
	b = binary.BigEndian.AppendUint32(b, uint32(code))
	c.out.buf = append(b, reason...)
}

func (c *Conn) sendSettings() {
	b := c.out.buf
	start := len(b)
	b = appendHeader(b, 0, frameSettings, 0, 0)
	if c.config.MaxStreams <= math.MaxInt32 { // Java clients read a larger number as negative
		b = appendSetting(b, settingMaxStreams, c.config.MaxStreams)
	}
	b = appendSetting(b, settingInitialWindow, uint32(c.config.InitialWindow))
	b = appendSetting(b, settingMaxHeaderList, uint32(c.config.MaxHeaderBytes))
	b[start+2] = byte(len(b) - start - frameHeaderLen)
	if increment := c.config.ConnWindow - defaultWindow; increment > 0 {
		b = appendUint32Frame(b, frameWindowUpdate, 0, uint32(increment))
	}
	c.out.buf = b
}

func appendSetting(b []byte, id uint16, v uint32) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(b, id), v)
}
