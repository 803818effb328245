package lease

import (
	"container/heap"

	"github.com/detcd/detcd/node/port"
)

// queueSlot is a lease's position in one of the heaps.
type queueSlot struct {
	due port.Instant
	// position is the index in the heap plus one, or 0 if the lease is not queued.
	position int
}

func (s *queueSlot) queued() bool { return s.position > 0 }

// queue is a heap of leases by (instant, id). The id makes the order independent of insertion.
type queue struct {
	items     []*lease
	queueSlot func(*lease) *queueSlot
}

var _ heap.Interface = (*queue)(nil)

// append adds a lease without restoring the heap order. heap.Init must follow.
func (q *queue) append(e *lease, due port.Instant) {
	q.queueSlot(e).due = due
	q.Push(e)
}

// put adds a lease, or moves it.
func (q *queue) put(e *lease, due port.Instant) {
	s := q.queueSlot(e)
	s.due = due
	if s.queued() {
		heap.Fix(q, s.position-1)
		return
	}
	heap.Push(q, e)
}

// remove removes a lease, if it is queued.
func (q *queue) remove(e *lease) {
	if s := q.queueSlot(e); s.queued() {
		heap.Remove(q, s.position-1)
	}
}

// Len implements heap.Interface.
func (q *queue) Len() int { return len(q.items) }

// Less implements heap.Interface.
func (q *queue) Less(i, j int) bool {
	a, b := q.queueSlot(q.items[i]), q.queueSlot(q.items[j])
	return a.due < b.due || a.due == b.due && q.items[i].id < q.items[j].id
}

// Swap implements heap.Interface.
func (q *queue) Swap(i, j int) {
	q.items[i], q.items[j] = q.items[j], q.items[i]
	q.queueSlot(q.items[i]).position, q.queueSlot(q.items[j]).position = i+1, j+1
}

// Push implements heap.Interface.
func (q *queue) Push(x any) {
	e := x.(*lease)
	q.items = append(q.items, e)
	q.queueSlot(e).position = len(q.items)
}

// Pop implements heap.Interface.
func (q *queue) Pop() any {
	n := len(q.items) - 1
	e := q.items[n]
	q.items[n] = nil
	q.items = q.items[:n]
	q.queueSlot(e).position = 0
	return e
}
