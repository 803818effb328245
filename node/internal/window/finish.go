package window

import (
	"fmt"
	"slices"
)

// Park records that a batch now waits for a local event before its requests can be answered. The
// batch is not resent, and no longer counts as in flight. Its requests still time out.
func (w *Window[Q, A, L]) Park(f *Batch[Q, A, L]) {
	if f.landed || f.over {
		panic(fmt.Sprintf("node: flight %d lands, but landed: %v, over: %v",
			f.number, f.landed, f.over))
	}
	f.landed = true
	w.lighten(f)
}

// Finish ends a batch and returns its requests. The caller must answer them.
func (w *Window[Q, A, L]) Finish(f *Batch[Q, A, L]) []Request[Q, A] {
	requests := f.requests
	w.uncount(requests)
	w.end(f)
	w.sweep()
	return requests
}

// Fail ends a batch, and answers its requests with err.
func (w *Window[Q, A, L]) Fail(f *Batch[Q, A, L], err error) {
	w.failRequests(f.requests, err)
	w.end(f)
	w.sweep()
}

// FailSome answers the matching requests of a batch with err. It ends the batch if none is left.
func (w *Window[Q, A, L]) FailSome(f *Batch[Q, A, L], some func(Request[Q, A]) bool, err error) {
	var out []Request[Q, A]
	f.requests = slices.DeleteFunc(f.requests, func(r Request[Q, A]) bool {
		is := some(r)
		if is {
			out = append(out, r)
		}
		return is
	})
	w.failRequests(out, err)
	if len(f.requests) == 0 {
		w.end(f)
		w.sweep()
	}
}

// FailInTerm answers the requests from AddInTerm with err, unless their batch is parked.
func (w *Window[Q, A, L]) FailInTerm(err error) {
	for f := range w.underWay {
		if f.class == InTerm {
			w.Fail(f, err)
		}
	}
	w.failRequests(w.queues[InTerm].all(), err)
}

// Stop answers all present and future requests with an error. why returns the error for a batch, or
// nil to let that batch continue. why(nil) is the error for queued and future requests.
func (w *Window[Q, A, L]) Stop(why func(*Batch[Q, A, L]) error) {
	w.looping++
	for _, f := range w.flights {
		if f.over {
			continue
		}
		if err := why(f); err != nil {
			w.refuse(f.requests, err)
			w.end(f)
		}
	}
	w.looping--
	w.sweep()
	w.stopped = why(nil)
	for c := range w.queues {
		w.refuse(w.queues[c].all(), w.stopped)
	}
}

// StopWith is Stop with the same error for all requests.
func (w *Window[Q, A, L]) StopWith(err error) {
	w.Stop(func(*Batch[Q, A, L]) error { return err })
}

// failRequests answers requests with err, and counts them in Failures.
func (w *Window[Q, A, L]) failRequests(requests []Request[Q, A], err error) {
	w.failed += uint64(len(requests))
	w.refuse(requests, err)
}

// refuse removes requests from the counts, and answers them with err at the end of the turn.
func (w *Window[Q, A, L]) refuse(requests []Request[Q, A], err error) {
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
func (w *Window[Q, A, L]) uncount(requests []Request[Q, A]) {
	w.count -= len(requests)
	for i := range requests {
		l := requests[i].line
		bytes := requests[i].Bytes
		w.bytes -= bytes
		l.bytes -= bytes
		l.count--
		if l.count == 0 {
			l.release()
		}
	}
}

// end marks a batch as finished. It stays in the list until the next sweep.
func (w *Window[Q, A, L]) end(f *Batch[Q, A, L]) {
	if f.over {
		panic(fmt.Sprintf("node: flight %d ends twice", f.number))
	}
	if !f.landed {
		w.lighten(f)
	}
	f.over = true
	f.requests = nil
	w.ended++
}

// lighten frees the capacity of a batch that is no longer in flight.
func (w *Window[Q, A, L]) lighten(f *Batch[Q, A, L]) {
	w.flying--
	w.cost -= f.cost
}

// sweep removes finished batches from the list, unless an iteration is in progress. Most batches
// finish in list order.
func (w *Window[Q, A, L]) sweep() {
	if w.looping > 0 || w.ended == 0 {
		return
	}
	n := 0
	for n < len(w.flights) && w.flights[n].over {
		w.flights[n] = nil
		n++
	}
	w.flights = w.flights[n:]
	if w.ended > n {
		w.flights = slices.DeleteFunc(w.flights, func(f *Batch[Q, A, L]) bool { return f.over })
	}
	w.ended = 0
}
