package retryqueue

import "fmt"

// CheckConsistency compares the window's counters with its requests. A counter that drifts refuses
// or stalls requests.
func (w *Queue[Q, A, S]) CheckConsistency() error {
	type counters struct{ count, bytes, inFlight, inFlightCost, queuedCost int }
	var have counters
	add := func(requests []Request[Q, A]) (cost int) {
		for i := range requests {
			have.count++
			have.bytes += requests[i].Bytes
			cost += requests[i].cost()
		}
		return cost
	}
	for _, b := range w.batches {
		if b.finished {
			continue
		}
		add(b.requests)
		if !b.parked {
			have.inFlight++
			have.inFlightCost += b.cost
		}
	}
	counted := counters{w.count, w.bytes, w.inFlight, w.inFlightCost, 0}
	for i := range w.queues {
		counted.queuedCost += w.queues[i].cost
		for cq := w.queues[i].front; cq != nil; cq = cq.next {
			have.queuedCost += add(cq.queued[cq.head:])
		}
	}
	if counted != have {
		return fmt.Errorf("a window counts %+v, and has %+v", counted, have)
	}
	return nil
}
