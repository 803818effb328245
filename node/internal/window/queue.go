package window

import (
	"math"

	"github.com/detcd/detcd/node/port"
)

const (
	// requestCost is what a request costs beside its bytes, in bytes: the work that a small one takes in
	// all members is that of writing so many.
	requestCost = 2 << 10
	// turnCost is what a client takes in a turn.
	turnCost = 16 << 10
	// linesSpare is how many lines without requests a queue keeps for use again, and lineRoomMost for
	// how many requests a line has room that is empty.
	linesSpare, lineRoomMost = 16, 4096
	// spareRoomMost is what such a line that is kept for another client has room for.
	spareRoomMost = 64
)

// queue keeps requests that wait, each client's in a line of its own. Clients take turns by what their
// requests cost (deficit round robin; Shreedhar and Varghese, 1995): who asks for much waits behind
// itself, and who asks for little waits for one turn of each other client at most. Requests of one
// client stay in their order.
type queue[Q, A any] struct {
	// lines are those of all clients that have an answer to come, by client, and perhaps latest.
	lines map[string]*line[Q, A] // looked up, never ranged over
	// latest is the line of the request that came last: mostly the next one's, too.
	latest *line[Q, A]
	// front and back are the ends of the list of lines in which requests wait, in the order of turns.
	front, back *line[Q, A]
	spare       []*line[Q, A]

	cost int // of all requests that wait; see waiter.cost
}

// lineOf returns the line of a client.
func (q *queue[Q, A]) lineOf(client string) *line[Q, A] {
	before := q.latest
	if before != nil && before.client == client {
		return before
	}
	l := q.lines[client]
	if l == nil {
		if last := len(q.spare) - 1; last >= 0 {
			l, q.spare = q.spare[last], q.spare[:last]
		} else {
			l = &line[Q, A]{home: q}
		}
		if q.lines == nil {
			q.lines = make(map[string]*line[Q, A])
		}
		l.client, q.lines[client] = client, l
	}
	q.latest = l
	if before != nil {
		before.release()
	}
	return l
}

// add has a request wait in its line.
func (q *queue[Q, A]) add(r Request[Q, A]) {
	l := r.line
	if l.head > 0 && len(l.waiting) == cap(l.waiting) && l.head >= len(l.waiting)/2 {
		n := copy(l.waiting, l.waiting[l.head:])
		clear(l.waiting[n:])
		l.waiting, l.head = l.waiting[:n], 0
	}
	if l.waiting = append(l.waiting, r); len(l.waiting) == l.head+1 {
		l.credit = turnCost
		q.link(l)
	}
	q.cost += r.cost()
}

// next returns the request whose turn it is, nil if none waits. It stays until pop.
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

// pop takes the request off that next has returned.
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

// cut takes the requests off that have waited since start or before, all clients' together.
func (q *queue[Q, A]) cut(start port.Instant) (late []Request[Q, A]) {
	l := q.front
	q.front, q.back = nil, nil
	for l != nil {
		next := l.next
		n := l.head
		for n < len(l.waiting) && l.waiting[n].Start <= start {
			q.cost -= l.waiting[n].cost()
			n++
		}
		late = append(late, l.waiting[l.head:n]...)
		clear(l.waiting[l.head:n])
		if l.head = n; n == len(l.waiting) {
			l.empty()
		} else {
			q.link(l)
		}
		l = next
	}
	return late
}

// all takes all requests off.
func (q *queue[Q, A]) all() []Request[Q, A] { return q.cut(math.MaxInt64) }

// link puts a line at the end of the list.
func (q *queue[Q, A]) link(l *line[Q, A]) {
	if l.next = nil; q.back == nil {
		q.front = l
	} else {
		q.back.next = l
	}
	q.back = l
}

// unlink takes the first line off the list.
func (q *queue[Q, A]) unlink() {
	if q.front = q.front.next; q.front == nil {
		q.back = nil
	}
}

// line is what one client has asked for and has no answer to.
type line[Q, A any] struct {
	client string
	home   *queue[Q, A]
	next   *line[Q, A] // in the queue's list
	// waiting are the requests that are in no flight yet, from head on.
	waiting []Request[Q, A]
	head    int
	credit  int // what it may still take before it is another one's turn

	// Also those in flights:
	count, bytes int
	tallied      uint64 // see window.tally
}

// release gives a line back for which no answer is to come.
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

// empty notes that no request waits in a line any more.
func (l *line[Q, A]) empty() {
	l.waiting, l.head = l.waiting[:0], 0
	if cap(l.waiting) > lineRoomMost {
		l.waiting = nil
	}
}
