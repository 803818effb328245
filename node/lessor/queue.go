package lessor

import (
	"container/heap"

	"github.com/detcd/detcd/node/port"
)

// slot is a lease's position in one of the heaps.
type slot struct {
	at port.Instant
	// position is the index in the heap plus one, or 0 if the lease is not queued.
	position int
}

func (s *slot) queued() bool { return s.position > 0 }

// queue is a heap of leases by (instant, id). The id makes the order independent of insertion.
type queue struct {
	list []*lease
	slot func(*lease) *slot
}

var _ heap.Interface = (*queue)(nil)

// append adds a lease without restoring the heap order. heap.Init must follow.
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

// remove removes a lease, if it is queued.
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
