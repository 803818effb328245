package window

import (
	"math"

	"github.com/detcd/detcd/node/port"
)

const (
	// requestCost is the fixed cost of a request, in bytes. A small request causes about as much
	// work in the cluster as writing this many bytes.
	requestCost = 2 << 10
	// turnCost is the cost that a client may dequeue in one round.
	turnCost = 16 << 10
	// linesSpare is the maximum length of the list of spare elements.
	linesSpare = 16
	// lineRoomMost is the maximum capacity, in requests, that an empty buffer keeps.
	lineRoomMost = 4096
	// spareRoomMost is the maximum capacity, in requests, that a spare element keeps.
	spareRoomMost = 64
)

// queue holds the requests of one class that are not in a batch yet. Each client has its own FIFO,
// and clients are served by deficit round robin on the cost of their requests (Shreedhar and
// Varghese, 1995). So a heavy client delays mostly itself, and a light client waits for at most one
// quantum of each other client.
type queue[Q, A any] struct {
	// lines has an element for each client with unanswered requests, and possibly for the most
	// recent client. It is never ranged over.
	lines map[string]*line[Q, A]
	// latest caches the last lookup, since consecutive requests usually have the same client.
	latest *line[Q, A]
	// front and back are the ends of the round-robin list of clients with queued requests.
	front, back *line[Q, A]
	// spare holds released elements for reuse.
	spare []*line[Q, A]

	cost int // total of the queued requests; see Request.cost
}

// lineOf returns the state of a client, and creates it if necessary.
func (q *queue[Q, A]) lineOf(client string) *line[Q, A] {
	before := q.latest
	if before != nil && before.client == client {
		return before
	}
	l := q.lines[client]
	if l == nil {
		if last := len(q.spare) - 1; last >= 0 {
			l = q.spare[last]
			q.spare = q.spare[:last]
		} else {
			l = &line[Q, A]{home: q}
		}
		if q.lines == nil {
			q.lines = make(map[string]*line[Q, A])
		}
		l.client = client
		q.lines[client] = l
	}
	q.latest = l
	if before != nil {
		before.release()
	}
	return l
}

// add appends a request to its client's FIFO.
func (q *queue[Q, A]) add(r Request[Q, A]) {
	l := r.line
	if l.head > 0 && len(l.waiting) == cap(l.waiting) && l.head >= len(l.waiting)/2 {
		n := copy(l.waiting, l.waiting[l.head:])
		clear(l.waiting[n:])
		l.waiting = l.waiting[:n]
		l.head = 0
	}
	l.waiting = append(l.waiting, r)
	if len(l.waiting) == l.head+1 {
		l.credit = turnCost
		q.link(l)
	}
	q.cost += r.cost()
}

// next returns the request to serve next without removing it, or nil if the queue is empty.
func (q *queue[Q, A]) next() *Request[Q, A] {
	if q.front == nil {
		return nil
	}
	for {
		l := q.front
		r := &l.waiting[l.head]
		if l.next == nil || l.credit >= r.cost() {
			return r
		}
		l.credit += turnCost
		q.unlink()
		q.link(l)
	}
}

// pop removes the request that was just returned as the next one.
func (q *queue[Q, A]) pop() Request[Q, A] {
	l := q.front
	r := l.waiting[l.head]
	l.waiting[l.head] = Request[Q, A]{}
	l.head++
	cost := r.cost()
	l.credit = max(0, l.credit-cost)
	q.cost -= cost
	if l.head == len(l.waiting) {
		l.empty()
		q.unlink()
	}
	return r
}

// cut removes and returns the requests of all clients that arrived at or before start.
func (q *queue[Q, A]) cut(start port.Instant) (late []Request[Q, A]) {
	l := q.front
	q.front = nil
	q.back = nil
	for l != nil {
		next := l.next
		n := l.head
		for n < len(l.waiting) && l.waiting[n].Start <= start {
			q.cost -= l.waiting[n].cost()
			n++
		}
		late = append(late, l.waiting[l.head:n]...)
		clear(l.waiting[l.head:n])
		l.head = n
		if n == len(l.waiting) {
			l.empty()
		} else {
			q.link(l)
		}
		l = next
	}
	return late
}

// all removes and returns all requests.
func (q *queue[Q, A]) all() []Request[Q, A] { return q.cut(math.MaxInt64) }

// link appends a client to the round-robin list.
func (q *queue[Q, A]) link(l *line[Q, A]) {
	l.next = nil
	if q.back == nil {
		q.front = l
	} else {
		q.back.next = l
	}
	q.back = l
}

// unlink removes the first client from the round-robin list.
func (q *queue[Q, A]) unlink() {
	q.front = q.front.next
	if q.front == nil {
		q.back = nil
	}
}

// line tracks the unanswered requests of one client.
type line[Q, A any] struct {
	client string
	home   *queue[Q, A]
	next   *line[Q, A] // in the round-robin list
	// waiting[head:] are the requests that are not in a batch yet.
	waiting []Request[Q, A]
	head    int
	credit  int // cost that the client may still dequeue in this round

	// count and bytes cover all unanswered requests, including those in batches.
	count, bytes int
	tallied      uint64 // the last call of Window.Tally that reported this client
}

// release removes a client from its queue, unless it has unanswered requests or is cached.
func (l *line[Q, A]) release() {
	q := l.home
	if l.count > 0 || l == q.latest {
		return
	}
	delete(q.lines, l.client)
	if len(q.spare) < linesSpare {
		l.client = ""
		if cap(l.waiting) > spareRoomMost {
			l.waiting = nil
		}
		q.spare = append(q.spare, l)
	}
}

// empty resets a FIFO that has no queued requests left.
func (l *line[Q, A]) empty() {
	l.waiting = l.waiting[:0]
	l.head = 0
	if cap(l.waiting) > lineRoomMost {
		l.waiting = nil
	}
}
