package transport

import (
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/frame"
)

const numClasses = int(port.Bulk) + 1

// queueLimits bound one peer's queues, by class. An oversized message is accepted if the queue is
// empty.
var queueLimits = [numClasses]struct {
	bytes, messages int
	// keepNewest drops the oldest messages on overflow, as an old heartbeat is useless. Otherwise
	// the new message is dropped, as a gap in the entries would make Raft resend them.
	keepNewest bool
}{
	port.Urgent: {bytes: 4 << 20, messages: 4096, keepNewest: true},
	port.Normal: {bytes: 64 << 20, messages: 16384},
	port.Bulk:   {bytes: 16 << 20, messages: 256},
}

// queue holds one class of messages for a peer.
type queue struct {
	messages [][]byte
	head     int // index of the oldest
	bytes    int
	offset   int // bytes of the oldest that are already framed
}

func (q *queue) len() int { return len(q.messages) - q.head }

// push adds a message. It returns how many messages were dropped on overflow, which may include the
// new one.
func (q *queue) push(class port.Class, payload []byte) (dropped int) {
	l := &queueLimits[class]
	for q.len() > 0 && (q.len() >= l.messages || q.bytes+len(payload) > l.bytes) {
		if !l.keepNewest || !q.dropOldest() {
			return dropped + 1
		}
		dropped++
	}
	if q.head > 64 && q.head > len(q.messages)/2 {
		n := copy(q.messages, q.messages[q.head:])
		clear(q.messages[n:])
		q.messages = q.messages[:n]
		q.head = 0
	}
	q.messages = append(q.messages, payload)
	q.bytes += len(payload)
	return dropped
}

// dropOldest drops the oldest message that is not partly sent.
func (q *queue) dropOldest() bool {
	i := q.head
	if q.offset > 0 {
		i++
		if i == len(q.messages) {
			return false
		}
		// The partly sent message stays first.
		q.messages[i-1], q.messages[i] = q.messages[i], q.messages[i-1]
		q.bytes -= len(q.messages[i-1])
		q.messages[i-1] = nil
		q.head++
		return true
	}
	q.pop()
	return true
}

func (q *queue) pop() {
	q.bytes -= len(q.messages[q.head])
	q.messages[q.head] = nil
	q.head++
	q.offset = 0
	if q.head == len(q.messages) {
		q.messages = q.messages[:0]
		q.head = 0
	}
}

// nextFrame dequeues the next frame, with a payload of at most maxBytes.
func (q *queue) nextFrame(class port.Class, maxBytes int) (frame.Frame, bool) {
	if q.len() == 0 {
		return frame.Frame{}, false
	}
	f, _ := frame.Cut(class, q.messages[q.head], q.offset)
	if len(f.Payload) > maxBytes {
		f.Payload = f.Payload[:maxBytes]
		f.Flags &^= frame.Last
	}
	q.offset += len(f.Payload)
	if f.Flags&frame.Last != 0 {
		q.pop()
	}
	return f, true
}

// rewind restarts a partly sent message, for another connection.
func (q *queue) rewind() { q.offset = 0 }

// dropAll empties the queue, and returns the number of dropped messages.
func (q *queue) dropAll() int {
	n := q.len()
	*q = queue{}
	return n
}
