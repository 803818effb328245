package http2

import "slices"

const (
	// sendQuantum is how much an owner may send at a time while others wait for room.
	sendQuantum = maxFrameSize
	// bytesPerWakeup is for how many bytes of room one more owner is given a turn. It is less than
	// sendQuantum, as many answers are small.
	bytesPerWakeup = 4 << 10
)

// Room is how many bytes of data would leave at once, at most MaxOutput. While other owners wait
// for room, it is what is left of the stream's turn. An owner that has much to send holds back what
// is beyond that: what Data can't send is copied. 0: see Await.
func (c *Conn) Room(id Stream) int {
	s := c.streams.get(id)
	if s == nil || s.closed() || s.queuedLen() > 0 {
		return 0
	}
	available := min(s.sendWindow, c.sendCapacity())
	if c.out.nextWriter() != nil {
		available = min(available, s.quantum)
	}
	return max(available, 0)
}

// SetMaxOutput changes Config.MaxOutput, for an owner that has no memory for a large buffer.
func (c *Conn) SetMaxOutput(bytes int) { c.config.MaxOutput = bytes }

// MaxOutput returns Config.MaxOutput, or its default.
func (c *Conn) MaxOutput() int { return c.config.MaxOutput }

// sendCapacity is how much data the connection's window and the output take now. It may be negative.
func (c *Conn) sendCapacity() int { return min(c.out.window, c.config.MaxOutput-len(c.out.buf)) }

// Await has Writable name the stream once it has Room, or is not Answerable any more. The room may
// be gone when the owner comes to use it. Then it calls Await again, and goes before the others.
func (c *Conn) Await(id Stream) {
	s := c.streams.get(id)
	if s == nil || s.awaiting {
		return
	}
	if s.closed() {
		c.markWritable(s)
		return
	}
	s.awaiting = true
	c.out.requeue(s)
}

// Writable returns the streams whose data waited (see Data) and has left, and those whose turn it
// is (see Await): only about as many as there is room for. The owner calls it after each Receive
// and Output, and then sends what is Pending. The list is valid until the next call of any method.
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
		return s.queuedLen() > 0 // more has come to wait since; it is listed again when that has left
	})
}

// scheduleWriters lists the next owners that wait for room.
//
// They may have nothing to send any more. Then neither Output nor a window update would follow,
// and those behind them would wait for ever. So the client is sent a ping, whose answer brings the
// next call.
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

// nextWriter returns the stream whose owner is to have the next turn, or nil.
func (o *output) nextWriter() *stream {
	if o.retryQueue.first != nil {
		return o.retryQueue.first
	}
	return o.writerQueue.first
}

// markWritable puts a stream into the list for Writable, which stays short if nobody reads it.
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

// wakeWriter lists a stream whose owner waits for room, as there is nothing to wait for any more.
func (c *Conn) wakeWriter(s *stream) {
	if s.awaiting {
		c.markWritable(s)
	}
}

// requeue puts a stream at the end of the queue that it belongs in, unless it is there already.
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
	if s.dequeue(); q != nil {
		q.add(s)
	}
}

// streamQueue is a ring of streams.
type streamQueue struct{ first *stream }

func (q *streamQueue) add(s *stream) {
	s.queue = q
	if q.first == nil {
		q.first, s.next, s.prev = s, s, s
		return
	}
	s.next, s.prev = q.first, q.first.prev
	s.prev.next, s.next.prev = s, s
}

// dequeue takes the stream out of its queue, if it is in one.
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
	s.queue, s.next, s.prev = nil, nil, nil
}
