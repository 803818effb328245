package window

import (
	"fmt"
	"slices"
)

// Park notes that a flight waits for something here before its requests can be answered. It is not
// sent again and makes room for another; its requests still time out.
func (w *Window[Q, A, L]) Park(f *Batch[Q, A, L]) {
	if f.landed || f.over {
		panic(fmt.Sprintf("node: flight %d lands, but landed: %v, over: %v", f.number, f.landed, f.over))
	}
	f.landed = true
	w.lighten(f)
}

// Finish ends a flight. The caller answers its requests.
func (w *Window[Q, A, L]) Finish(f *Batch[Q, A, L]) []Request[Q, A] {
	requests := f.requests
	w.uncount(requests)
	w.end(f)
	w.sweep()
	return requests
}

// Fail ends a flight with an error.
func (w *Window[Q, A, L]) Fail(f *Batch[Q, A, L], err error) {
	w.failRequests(f.requests, err)
	w.end(f)
	w.sweep()
}

// FailSome ends some of a flight's requests with an error, and the flight if none is left.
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

// FailInTerm ends all that came by addForTerm with an error.
func (w *Window[Q, A, L]) FailInTerm(err error) {
	for f := range w.underWay {
		if f.class == InTerm {
			w.Fail(f, err)
		}
	}
	w.failRequests(w.queues[InTerm].all(), err)
}

// Stop answers all requests with an error, also those that come later. why says which: for those of a flight, or, with nil, for those that are in none. A flight for which it
// says nil goes on.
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

// StopWith is stop with one error for all.
func (w *Window[Q, A, L]) StopWith(err error) {
	w.Stop(func(*Batch[Q, A, L]) error { return err })
}

// failRequests answers requests with an error, which counts.
func (w *Window[Q, A, L]) failRequests(requests []Request[Q, A], err error) {
	w.failed += uint64(len(requests))
	w.refuse(requests, err)
}

// refuse answers requests with an error.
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

func (w *Window[Q, A, L]) uncount(requests []Request[Q, A]) {
	w.count -= len(requests)
	for i := range requests {
		l, bytes := requests[i].line, requests[i].Bytes
		w.bytes -= bytes
		l.bytes -= bytes
		if l.count--; l.count == 0 {
			l.release()
		}
	}
}

// end notes that a flight's requests are answered. The list still has it, until sweep.
func (w *Window[Q, A, L]) end(f *Batch[Q, A, L]) {
	if f.over {
		panic(fmt.Sprintf("node: flight %d ends twice", f.number))
	}
	if !f.landed {
		w.lighten(f)
	}
	f.over, f.requests = true, nil
	w.ended++
}

// lighten notes that a flight is under way no more.
func (w *Window[Q, A, L]) lighten(f *Batch[Q, A, L]) {
	w.flying--
	w.cost -= f.cost
}

// sweep takes the flights that are over out of the list, unless somebody walks over it. Most flights end in the order of the list.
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
