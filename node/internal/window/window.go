package window

import (
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

const (
	// shareOfFree is how many times as much a client may have waiting as there is still room for. So one
	// that floods leaves a fifth to others, two leave a ninth, and whoever comes next is let in (the
	// dynamic threshold of switches with shared memory; Choudhury and Hahne, 1998).
	shareOfFree = 4
	// urgentMost is how many urgent requests of one client go first. One that makes more at a time
	// mends nothing; the others take turns with everybody's.
	urgentMost = 32
	// BacklogThreshold is how many requests of a client are many.
	BacklogThreshold = 32
	// fewCost is what few requests cost together at most: some tens of small ones.
	fewCost = 64 << 10
)

// Window keeps the requests of one owner. Make one with newWindow.
type Window[Q, A, L any] struct {
	options Options
	carrier Sender[Q, A, L]
	later   func(func())

	// queues has the requests that are in no flight yet, by class.
	queues [classes]queue[Q, A]
	// filling are those of the flight that is being made. It is empty otherwise.
	filling []Request[Q, A]
	// flights are the flights that are not over, oldest first, and those that ended while looping says that somebody walks over the list.
	flights []*Batch[Q, A, L]
	looping int
	ended   int // flights in the list that are over

	flying  int   // flights that are neither over nor landed
	cost    int   // of these
	stopped error // why no request is taken any more
	tallies uint64

	// For the owner to read:

	count   int    // requests that are not answered, waiting or in flights
	bytes   int    // what these count for together
	newest  uint64 // the highest number that was given so far
	failed  uint64 // requests that were given up, but for those that stop has answered
	retried uint64 // how often tick has sent a flight again, or tried to
}

// New returns an empty window. later has a function called at the end of the turn.
func New[Q, A, L any](options Options, carrier Sender[Q, A, L], later func(func())) *Window[Q, A, L] {
	return &Window[Q, A, L]{options: options, carrier: carrier, later: later, newest: uint64(options.NumberedFrom)}
}

// Admits says whether one more request of a client may wait. What is urgent may, however many others do.
func (w *Window[Q, A, L]) Admits(rank core.Rank, bytes int) bool {
	o := &w.options
	if o.MaxRequests == 0 || w.classOf(rank) == Urgent {
		return true
	}
	l := w.queues[usual].lineOf(rank.Client)
	if w.count >= o.MaxRequests || l.count >= shareOfFree*(o.MaxRequests-w.count) {
		return false
	}
	return o.MaxBytes == 0 || l.count == 0 && w.bytes < o.MaxBytes || l.bytes+bytes <= shareOfFree*(o.MaxBytes-w.bytes)
}

// Add has a request wait. done is called once, at the end of this turn or a later one.
func (w *Window[Q, A, L]) Add(now port.Instant, rank core.Rank, ask Q, bytes int, done func(A, error)) {
	w.enqueue(w.classOf(rank), rank.Client, Request[Q, A]{Payload: ask, Bytes: bytes, Start: now, Done: done})
}

// AddInTerm is add for a request of the member's own that this term alone has a place for: see
// giveUpOfTerm. It goes before the usual ones.
func (w *Window[Q, A, L]) AddInTerm(now port.Instant, ask Q, bytes int, done func(A, error)) {
	w.enqueue(InTerm, "", Request[Q, A]{Payload: ask, Bytes: bytes, Start: now, Done: done})
}

// Queued says whether a request is in no flight yet.
func (w *Window[Q, A, L]) Queued() bool {
	r, _ := w.next()
	return r != nil
}

// QueuedInTerm says whether a request that came by addForTerm is in no flight yet.
func (w *Window[Q, A, L]) QueuedInTerm() bool { return w.queues[InTerm].front != nil }

// Len returns the number of unanswered requests, queued or in flight.
func (w *Window[Q, A, L]) Len() int { return w.count }

// InFlight returns the number of batches that wait for a response.
func (w *Window[Q, A, L]) InFlight() int { return w.flying }

// Oldest is the number of the oldest flight that is under way; the one that comes next where there is none.
func (w *Window[Q, A, L]) Oldest() uint64 {
	for _, f := range w.flights {
		if !f.over && !f.landed {
			return f.number
		}
	}
	return w.newest + 1
}

// LastNumber returns the highest batch number assigned so far.
func (w *Window[Q, A, L]) LastNumber() uint64 { return w.newest }

// Failures counts the requests that were given up, except by Stop.
func (w *Window[Q, A, L]) Failures() uint64 { return w.failed }

// Retries counts how often Tick has resent a batch, or tried to.
func (w *Window[Q, A, L]) Retries() uint64 { return w.retried }

// Find returns the flight under way that has a number, nil if there is none.
func (w *Window[Q, A, L]) Find(number uint64) *Batch[Q, A, L] {
	if f := w.FindAny(number); f != nil && !f.landed {
		return f
	}
	return nil
}

// FindAny is find for flights that have landed, too. None has the number 0.
func (w *Window[Q, A, L]) FindAny(number uint64) *Batch[Q, A, L] {
	if number == 0 {
		return nil
	}
	for _, f := range w.flights {
		if f.number == number && !f.over {
			return f
		}
	}
	return nil
}

// All walks over both.
func (w *Window[Q, A, L]) All(yield func(*Batch[Q, A, L]) bool) {
	w.looping++
	for _, f := range w.flights {
		if !f.over && !yield(f) {
			break
		}
	}
	w.looping--
	w.sweep()
}

// Parked walks over the flights that have landed, oldest first. Flights may end meanwhile.
func (w *Window[Q, A, L]) Parked(yield func(*Batch[Q, A, L]) bool) {
	w.All(func(f *Batch[Q, A, L]) bool { return !f.landed || yield(f) })
}

// Tally tells how many requests of each client have no answer, and when the oldest of them came. It looks
// only where there are many altogether.
func (w *Window[Q, A, L]) Tally(tell func(client string, requests int, oldest port.Instant)) {
	if w.count < BacklogThreshold {
		return
	}
	w.tallies++
	see := func(r *Request[Q, A]) {
		if l := r.line; l.tallied != w.tallies {
			l.tallied = w.tallies
			tell(l.client, l.count, r.Start)
		}
	}
	for _, f := range w.flights {
		for i := range f.requests {
			see(&f.requests[i])
		}
	}
	for c := range w.queues {
		for l := w.queues[c].front; l != nil; l = l.next {
			see(&l.waiting[l.head])
		}
	}
}

// underWay walks over the flights that wait for an answer from elsewhere, oldest first. Flights may end meanwhile.
func (w *Window[Q, A, L]) underWay(yield func(*Batch[Q, A, L]) bool) {
	w.All(func(f *Batch[Q, A, L]) bool { return f.landed || yield(f) })
}

// classOf is the class of a client's next request.
func (w *Window[Q, A, L]) classOf(rank core.Rank) class {
	if rank.First && w.queues[Urgent].lineOf(rank.Client).count < urgentMost {
		return Urgent
	}
	return usual
}

func (w *Window[Q, A, L]) enqueue(c class, client string, r Request[Q, A]) {
	q := &w.queues[c]
	r.line = q.lineOf(client)
	r.line.count++
	r.line.bytes += r.Bytes
	w.count++
	w.bytes += r.Bytes
	if w.stopped != nil {
		w.refuse([]Request[Q, A]{r}, w.stopped)
		return
	}
	q.add(r)
}
