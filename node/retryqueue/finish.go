package retryqueue

import (
	"fmt"
	"slices"
)

// Park records that a batch now waits for a local event before its requests can be answered. The
// batch is not resent, and no longer counts as in flight. Its requests still time out.
func (w *Queue[Q, A, S]) Park(b *Batch[Q, A, S]) {
	if b.parked || b.finished {
		panic(fmt.Sprintf("node: cannot park batch %d: parked: %v, finished: %v",
			b.number, b.parked, b.finished))
	}
	b.parked = true
	w.releaseCapacity(b)
}

// Finish ends a batch and returns its requests. The caller must answer them.
func (w *Queue[Q, A, S]) Finish(b *Batch[Q, A, S]) []Request[Q, A] {
	requests := b.requests
	w.uncount(requests)
	w.end(b)
	w.sweep()
	return requests
}

// Fail ends a batch, and answers its requests with err.
func (w *Queue[Q, A, S]) Fail(b *Batch[Q, A, S], err error) {
	w.failRequests(b.requests, err)
	w.end(b)
	w.sweep()
}

// FailSome answers the matching requests of a batch with err. It ends the batch if none is left.
func (w *Queue[Q, A, S]) FailSome(b *Batch[Q, A, S], match func(Request[Q, A]) bool, err error) {
	var failed []Request[Q, A]
	b.requests = slices.DeleteFunc(b.requests, func(r Request[Q, A]) bool {
		matches := match(r)
		if matches {
			failed = append(failed, r)
		}
		return matches
	})
	w.failRequests(failed, err)
	if len(b.requests) == 0 {
		w.end(b)
		w.sweep()
	}
}

// FailInTerm answers the requests from AddInTerm with err, unless their batch is parked.
func (w *Queue[Q, A, S]) FailInTerm(err error) {
	for b := range w.inFlightBatches {
		if b.class == InTerm {
			w.Fail(b, err)
		}
	}
	w.failRequests(w.queues[InTerm].drain(), err)
}

// Stop answers all present and future requests with an error. errFor returns the error for a batch,
// or nil to let that batch continue. errFor(nil) is the error for queued and future requests.
func (w *Queue[Q, A, S]) Stop(errFor func(*Batch[Q, A, S]) error) {
	w.iterating++
	for _, b := range w.batches {
		if b.finished {
			continue
		}
		if err := errFor(b); err != nil {
			w.reject(b.requests, err)
			w.end(b)
		}
	}
	w.iterating--
	w.sweep()
	w.stopErr = errFor(nil)
	for c := range w.queues {
		w.reject(w.queues[c].drain(), w.stopErr)
	}
}

// StopWith is Stop with the same error for all requests.
func (w *Queue[Q, A, S]) StopWith(err error) {
	w.Stop(func(*Batch[Q, A, S]) error { return err })
}

// failRequests answers requests with err, and counts them in Failures.
func (w *Queue[Q, A, S]) failRequests(requests []Request[Q, A], err error) {
	w.failures += uint64(len(requests))
	w.reject(requests, err)
}

// reject removes requests from the counts, and answers them with err at the end of the turn.
func (w *Queue[Q, A, S]) reject(requests []Request[Q, A], err error) {
	if len(requests) == 0 {
		return
	}
	w.uncount(requests)
	w.later(func() {
		var none A
		for i := range requests {
			requests[i].Done(none, err)
		}
	})
}

// uncount removes requests from the counts of the window and of their clients.
func (w *Queue[Q, A, S]) uncount(requests []Request[Q, A]) {
	w.count -= len(requests)
	for i := range requests {
		cq := requests[i].client
		bytes := requests[i].Bytes
		w.bytes -= bytes
		cq.bytes -= bytes
		cq.count--
		if cq.count == 0 {
			cq.release()
		}
	}
}

// end marks a batch as finished. It stays in the list until the next sweep.
func (w *Queue[Q, A, S]) end(b *Batch[Q, A, S]) {
	if b.finished {
		panic(fmt.Sprintf("node: batch %d is finished twice", b.number))
	}
	if !b.parked {
		w.releaseCapacity(b)
	}
	b.finished = true
	b.requests = nil
	w.unswept++
}

// releaseCapacity frees the capacity of a batch that is no longer in flight.
func (w *Queue[Q, A, S]) releaseCapacity(b *Batch[Q, A, S]) {
	w.inFlight--
	w.inFlightCost -= b.cost
}

// sweep removes finished batches from the list, unless an iteration is in progress. Most batches
// finish in list order.
func (w *Queue[Q, A, S]) sweep() {
	if w.iterating > 0 || w.unswept == 0 {
		return
	}
	n := 0
	for n < len(w.batches) && w.batches[n].finished {
		w.batches[n] = nil
		n++
	}
	w.batches = w.batches[n:]
	if w.unswept > n {
		w.batches = slices.DeleteFunc(w.batches, func(b *Batch[Q, A, S]) bool { return b.finished })
	}
	w.unswept = 0
}
