package world

import (
	"math/bits"
	"slices"

	"github.com/detcd/detcd/statemachine/format"
)

// event is a scheduled callback or message.
type event struct {
	kind  Kind
	cause uint32 // see World.Cause
	host  *Host  // nil for a global event
	epoch uint32 // of the process that it is for; 0 for any
	conn  uint32 // the connection that carries a message
	fn    func()

	// Except for sum, these fields are for messages only.
	from        uint64
	senderEpoch uint32
	needs       format.Version // the format version that the sender requires of readers
	stray       bool           // carried by no connection; see Net.Stray
	payload     []byte
	sum         uint64 // payload's hash when sent, or a suspended host's timer's due time
}

// heapItem orders an event by time, then by order of scheduling.
type heapItem struct {
	at, seq uint64
	slot    int32
}

func (i *heapItem) before(o *heapItem) bool { return i.beforeBit(o) == 1 }

// beforeBit returns 1 if i is before o, else 0. It avoids an unpredictable branch.
func (i *heapItem) beforeBit(o *heapItem) int {
	_, borrow := bits.Sub64(i.seq, o.seq, 0)
	_, borrow = bits.Sub64(i.at, o.at, borrow)
	return int(borrow)
}

// queue holds the pending events. It is a 4-ary heap of small items that index a pool of events, so
// sifting moves few bytes, and nothing is allocated once the pool has grown.
type queue struct {
	heap []heapItem
	pool []event
	free []int32
	seq  uint64
}

func (q *queue) push(at int64, e event) {
	var slot int32
	if n := len(q.free); n > 0 {
		slot = q.free[n-1]
		q.free = q.free[:n-1]
		q.pool[slot] = e
	} else {
		slot = int32(len(q.pool))
		q.pool = append(q.pool, e)
	}
	q.seq++
	item := heapItem{uint64(at), q.seq, slot}
	q.heap = append(q.heap, item)
	i := len(q.heap) - 1
	for i > 0 {
		parent := (i - 1) / 4
		if !item.before(&q.heap[parent]) {
			break
		}
		q.heap[i] = q.heap[parent]
		i = parent
	}
	q.heap[i] = item
}

// next returns the time of the first event.
func (q *queue) next() (at int64, ok bool) {
	if len(q.heap) == 0 {
		return 0, false
	}
	return int64(q.heap[0].at), true
}

// pop removes the first event. The queue must not be empty.
func (q *queue) pop() event {
	slot := q.heap[0].slot
	last := len(q.heap) - 1
	item := q.heap[last]
	q.heap = q.heap[:last]
	if last > 0 {
		q.siftDown(item)
	}
	e := q.pool[slot]
	q.pool[slot] = event{}
	q.free = append(q.free, slot)
	return e
}

// delayTimers postpones all timers of the host's current process.
func (q *queue) delayTimers(h *Host, d int64) {
	for i := range q.heap {
		if e := &q.pool[q.heap[i].slot]; e.host == h && e.kind == Timer && e.epoch == h.epoch {
			q.heap[i].at += uint64(d)
		}
	}
	// A sorted slice is a valid heap.
	slices.SortFunc(q.heap, func(a, b heapItem) int {
		if a.before(&b) {
			return -1
		}
		return 1
	})
}

// siftDown replaces the root with item, and restores the heap order.
func (q *queue) siftDown(item heapItem) {
	heap, i := q.heap, 0
	for first := 1; first < len(heap); first = 4*i + 1 {
		smallest := first
		if first+4 <= len(heap) {
			four := (*[4]heapItem)(heap[first:])
			a, b := four[1].beforeBit(&four[0]), 2+four[3].beforeBit(&four[2])
			smallest += a + (b-a)*four[b&3].beforeBit(&four[a&3])
		} else {
			for c := first + 1; c < len(heap); c++ {
				if heap[c].before(&heap[smallest]) {
					smallest = c
				}
			}
		}
		if !heap[smallest].before(&item) {
			break
		}
		heap[i], i = heap[smallest], smallest
	}
	heap[i] = item
}
