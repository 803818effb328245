package http2

import "slices"

const (
	// sendQuantum is the number of bytes that a stream may send at a time while others wait.
	sendQuantum = maxFrameSize
	// bytesPerWakeup is the send capacity for which one waiting stream is woken. It is less than
	// sendQuantum, as many responses are small.
	bytesPerWakeup = 4 << 10
)

// SendWindow returns the send capacity of a stream in bytes, at most MaxOutput. While other streams
// wait, it is limited to the rest of the stream's quantum. Data would copy any excess to a queue,
// so an owner should send no more. If SendWindow is 0, see Await.
func (c *Conn) SendWindow(id Stream) int {
	s := c.streams.get(id)
	if s == nil || s.abortedOrEnded() || s.queuedLen() > 0 {
		return 0
	}
	available := min(s.sendWindow, c.sendCapacity())
	if c.out.nextWriter() != nil {
		available = min(available, s.quantum)
	}
	return max(available, 0)
}

// Progress returns a byte count that grows while the client reads a stream's response. Streams take
// turns, and on a slow link a round can take long. So the DATA of all streams counts, as long as
// this one's own window is open.
func (c *Conn) Progress(id Stream) int64 {
	s := c.streams.get(id)
	if s == nil {
		return 0
	}
	if s.sendWindow > 0 {
		s.progress = c.out.dataBytes
	}
	return s.progress
}

// SetMaxOutput changes Config.MaxOutput, for an owner that has no memory for a large buffer.
func (c *Conn) SetMaxOutput(bytes int) { c.config.MaxOutput = bytes }

// MaxOutput returns Config.MaxOutput, or its default.
func (c *Conn) MaxOutput() int { return c.config.MaxOutput }

// sendCapacity returns how many DATA bytes the connection's window and the output accept now. It
// may be negative.
func (c *Conn) sendCapacity() int { return min(c.out.window, c.config.MaxOutput-len(c.out.buf)) }

// Await makes Writable return the stream once it has a send window or no longer awaits a response.
// If the capacity is gone before the owner uses it, the owner calls Await again, and has priority.
func (c *Conn) Await(id Stream) {
	s := c.streams.get(id)
	if s == nil || s.awaiting {
		return
	}
	if s.abortedOrEnded() {
		c.markWritable(s)
		return
	}
	s.awaiting = true
	c.out.requeue(s)
}

// Writable returns the streams whose queued data was sent (see Data), and as many awaiting streams
// (see Await) as the send capacity justifies. The owner calls it after each Receive and Output, and
// then sends the Pending output. The result is valid until the next method call.
func (c *Conn) Writable() []Stream {
	c.scheduleWriters()
	w := c.out.writable
	c.out.writable = w[:0]
	return slices.DeleteFunc(w, func(id Stream) bool {
		s := c.streams.get(id)
		if s == nil {
			return false
		}
		s.inWritable = false
		return s.queuedLen() > 0 // more data was queued; it is returned once that is sent
	})
}

// scheduleWriters marks the next awaiting streams as writable.
//
// They may have nothing left to send. Then no Output or window update would follow, and the streams
// behind them would wait forever. So it pings the client, whose ack triggers the next call.
func (c *Conn) scheduleWriters() {
	o := &c.out
	for available := c.sendCapacity(); available > 0 && o.nextWriter() != nil; available -= bytesPerWakeup {
		s := o.nextWriter()
		s.quantum = sendQuantum
		c.markWritable(s)
	}
	if c.sendCapacity() > 0 && o.nextWriter() != nil && !o.schedulePingPending {
		o.schedulePingPending = true
		c.sendPing(pingSchedule)
		c.addCredit()
	}
}

// nextWriter returns the next awaiting stream, or nil.
func (o *output) nextWriter() *stream {
	if o.retryQueue.first != nil {
		return o.retryQueue.first
	}
	return o.writerQueue.first
}

// markWritable adds a stream to the result of Writable. The list stays bounded even if Writable is
// never called.
func (c *Conn) markWritable(s *stream) {
	s.awaiting = false
	c.out.requeue(s)
	if s.inWritable {
		return
	}
	s.inWritable = true
	if len(c.out.writable) > 2*len(c.streams.slots) {
		c.out.writable = slices.DeleteFunc(c.out.writable, func(id Stream) bool {
			return c.streams.get(id) == nil
		})
	}
	c.out.writable = append(c.out.writable, s.Stream)
}

// wakeWriter ends a pending Await on an aborted stream.
func (c *Conn) wakeWriter(s *stream) {
	if s.awaiting {
		c.markWritable(s)
	}
}

// requeue moves a stream to the end of the queue for its state, unless it is already in that queue.
func (o *output) requeue(s *stream) {
	var q *streamQueue
	switch {
	case s.sendWindow <= 0:
	case s.queuedLen() > 0:
		q = &o.dataQueue
	case s.awaiting && s.quantum == sendQuantum:
		q = &o.retryQueue
	case s.awaiting:
		q = &o.writerQueue
	}
	if s.queue == q {
		return
	}
	s.dequeue()
	if q != nil {
		q.add(s)
	}
}

// streamQueue is a circular doubly linked list.
type streamQueue struct{ first *stream }

func (q *streamQueue) add(s *stream) {
	s.queue = q
	if q.first == nil {
		q.first = s
		s.next = s
		s.prev = s
		return
	}
	s.next = q.first
	s.prev = q.first.prev
	s.prev.next, s.next.prev = s, s
}

// dequeue removes the stream from its queue, if any.
func (s *stream) dequeue() {
	q := s.queue
	if q == nil {
		return
	}
	if q.first == s {
		q.first = s.next
	}
	if q.first == s {
		q.first = nil
	}
	s.prev.next, s.next.prev = s.next, s.prev
	s.queue = nil
	s.next = nil
	s.prev = nil
}
