package http2

import "slices"

const (
	// turnBytes is how much an owner may send at a time while others wait for room.
	turnBytes = maxFrame
	// roomPerTurn is for how many bytes of room one more owner is given a turn. It is less than
	// turnBytes, as many answers are small.
	roomPerTurn = 4 << 10
)

// Room is how many bytes of data would leave at once, at most MaxOutput. While other owners wait
// for room, it is what is left of the stream's turn. An owner that has much to send holds back what
// is beyond that: what Data can't send is copied. 0: see Await.
func (c *Conn) Room(name Stream) int {
	s := c.streams.get(name)
	if s == nil || s.deaf() || s.waits() > 0 {
		return 0
	}
	room := min(s.window, c.room())
	if c.out.nextOwner() != nil {
		room = min(room, s.turn)
	}
	return max(room, 0)
}

// SetMaxOutput changes Config.MaxOutput, for an owner that has no memory for a large buffer.
func (c *Conn) SetMaxOutput(bytes int) { c.config.MaxOutput = bytes }

// MaxOutput returns Config.MaxOutput, or its default.
func (c *Conn) MaxOutput() int { return c.config.MaxOutput }

// room is how much data the connection's window and the output take now. It may be negative.
func (c *Conn) room() int { return min(c.out.window, c.config.MaxOutput-len(c.out.ready)) }

// Await has Writable name the stream once it has Room, or is not Answerable any more. The room may
// be gone when the owner comes to use it. Then it calls Await again, and goes before the others.
func (c *Conn) Await(name Stream) {
	s := c.streams.get(name)
	if s == nil || s.awaited {
		return
	}
	if s.deaf() {
		c.list(s)
		return
	}
	s.awaited = true
	c.out.place(s)
}

// Writable returns the streams whose data waited (see Data) and has left, and those whose turn it
// is (see Await): only about as many as there is room for. The owner calls it after each Receive
// and Output, and then sends what is Pending. The list is valid until the next call of any method.
func (c *Conn) Writable() []Stream {
	c.giveTurns()
	w := c.out.writable
	c.out.writable = w[:0]
	return slices.DeleteFunc(w, func(name Stream) bool {
		s := c.streams.get(name)
		if s == nil {
			return false
		}
		s.listed = false
		return s.waits() > 0 // more has come to wait since; it is listed again when that has left
	})
}

// giveTurns lists the next owners that wait for room.
//
// They may have nothing to send any more. Then neither Output nor a window update would follow,
// and those behind them would wait for ever. So the client is sent a ping, whose answer brings the
// next call.
func (c *Conn) giveTurns() {
	o := &c.out
	for room := c.room(); room > 0 && o.nextOwner() != nil; room -= roomPerTurn {
		s := o.nextOwner()
		s.turn = turnBytes
		c.list(s)
	}
	if c.room() > 0 && o.nextOwner() != nil && !o.nudged {
		o.nudged = true
		c.sendPing(pingTurns)
		c.earn()
	}
}

// nextOwner returns the stream whose owner is to have the next turn, or nil.
func (o *output) nextOwner() *stream {
	if o.missed.first != nil {
		return o.missed.first
	}
	return o.awaiting.first
}

// list puts a stream into the list for Writable, which stays short if nobody reads it.
func (c *Conn) list(s *stream) {
	s.awaited = false
	c.out.place(s)
	if s.listed {
		return
	}
	s.listed = true
	if len(c.out.writable) > 2*len(c.streams.slots) {
		c.out.writable = slices.DeleteFunc(c.out.writable, func(name Stream) bool {
			return c.streams.get(name) == nil
		})
	}
	c.out.writable = append(c.out.writable, s.Stream)
}

// wake lists a stream whose owner waits for room, as there is nothing to wait for any more.
func (c *Conn) wake(s *stream) {
	if s.awaited {
		c.list(s)
	}
}

// place puts a stream at the end of the queue that it belongs in, unless it is there already.
func (o *output) place(s *stream) {
	var q *queue
	switch {
	case s.window <= 0:
	case s.waits() > 0:
		q = &o.data
	case s.awaited && s.turn == turnBytes:
		q = &o.missed
	case s.awaited:
		q = &o.awaiting
	}
	if s.in == q {
		return
	}
	if s.dequeue(); q != nil {
		q.add(s)
	}
}

// queue is a ring of streams.
type queue struct{ first *stream }

func (q *queue) add(s *stream) {
	s.in = q
	if q.first == nil {
		q.first, s.next, s.prev = s, s, s
		return
	}
	s.next, s.prev = q.first, q.first.prev
	s.prev.next, s.next.prev = s, s
}

// dequeue takes the stream out of its queue, if it is in one.
func (s *stream) dequeue() {
	q := s.in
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
	s.in, s.next, s.prev = nil, nil, nil
}
