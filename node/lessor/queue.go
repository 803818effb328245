package lessor

import (
	"container/heap"

	"github.com/detcd/detcd/node/port"
)

// slot is a lease's place in one of the heaps.
type slot struct {
	at port.Instant
	// position is the index in the heap plus one; 0: it is not there.
	position int
}

func (s *slot) queued() bool { return s.position > 0 }

// queue is a heap of leases by (instant, id). Thanks to the id, the order of what is due does not depend on how it came into the heap.
type queue struct {
	list []*lease
	slot func(*lease) *slot
}

var _ heap.Interface = (*queue)(nil)

// append adds a lease without keeping the order of the heap: heap.Init has to follow.
func (q *queue) append(e *lease, at port.Instant) {
	q.slot(e).at = at
	q.Push(e)
}

// put adds a lease, or moves it.
func (q *queue) put(e *lease, at port.Instant) {
	s := q.slot(e)
	s.at = at
	if s.queued() {
		heap.Fix(q, s.position-1)
		return
	}
	heap.Push(q, e)
}

// remove takes a lease out, if it is there.
func (q *queue) remove(e *lease) {
	if s := q.slot(e); s.queued() {
		heap.Remove(q, s.position-1)
	}
}

// Len implements heap.Interface.
func (q *queue) Len() int { return len(q.list) }

// Less implements heap.Interface.
func (q *queue) Less(i, j int) bool {
	a, b := q.slot(q.list[i]), q.slot(q.list[j])
	return a.at < b.at || a.at == b.at && q.list[i].id < q.list[j].id
}

// Swap implements heap.Interface.
func (q *queue) Swap(i, j int) {
	q.list[i], q.list[j] = q.list[j], q.list[i]
	q.slot(q.list[i]).position, q.slot(q.list[j]).position = i+1, j+1
}

// Push implements heap.Interface.
func (q *queue) Push(x any) {
	e := x.(*lease)
	q.list = append(q.list, e)
	q.slot(e).position = len(q.list)
}

// Pop implements heap.Interface.
func (q *queue) Pop() any {
	n := len(q.list) - 1
	e := q.list[n]
	q.list[n] = nil
	q.list = q.list[:n]
	q.slot(e).position = 0
	return e
}
