package window

import (
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

const (
	// shareOfFree limits a client's unanswered requests to this multiple of the free capacity. One
	// flooding client thus leaves a fifth to others, two leave a ninth, and a new client is still
	// admitted. This is the dynamic threshold of shared-memory switches (Choudhury and Hahne,
	// 1998).
	shareOfFree = 4
	// urgentMost is how many requests of one client can be Urgent at a time. A repair needs no
	// more, so further requests get no priority.
	urgentMost = 32
	// BacklogThreshold is the number of unanswered requests that counts as a backlog.
	BacklogThreshold = 32
	// fewCost is the highest total cost at which other requests may join an Urgent batch. It
	// amounts to some tens of small requests.
	fewCost = 64 << 10
)

// Window holds the unanswered requests of one owner. Q is the type of a payload, A that of a
// response, and L that of the owner's state in each batch. Create it with New.
type Window[Q, A, L any] struct {
	options Options
	carrier Sender[Q, A, L]
	later   func(func())

	// queues holds the requests that are not in a batch yet, by class.
	queues [classes]queue[Q, A]
	// filling is a buffer for the batch that is being built. It is empty otherwise.
	filling []Request[Q, A]
	// flights lists the unfinished batches, oldest first. A batch that finishes during an iteration
	// stays in the list until the iteration ends.
	flights []*Batch[Q, A, L]
	// looping counts the iterations and sends in progress.
	looping int
	// ended counts the finished batches that are still in the list.
	ended int

	flying  int    // batches that are neither finished nor parked
	cost    int    // total of these batches
	stopped error  // if not nil, new requests fail with it
	tallies uint64 // calls of Tally that have scanned the requests

	count   int    // unanswered requests, queued or in batches
	bytes   int    // total size of these requests
	newest  uint64 // see LastNumber
	failed  uint64 // see Failures
	retried uint64 // see Retries
}

// New returns an empty Window. later must run its argument at the end of the turn.
func New[Q, A, L any](
	options Options, carrier Sender[Q, A, L], later func(func()),
) *Window[Q, A, L] {
	return &Window[Q, A, L]{
		options: options,
		carrier: carrier,
		later:   later,
		newest:  uint64(options.NumberedFrom),
	}
}

// Admits reports whether a client may add a request of the given size. An Urgent request is always
// admitted.
func (w *Window[Q, A, L]) Admits(rank core.Rank, bytes int) bool {
	o := &w.options
	if o.MaxRequests == 0 || w.classOf(rank) == Urgent {
		return true
	}
	l := w.queues[usual].lineOf(rank.Client)
	if w.count >= o.MaxRequests || l.count >= shareOfFree*(o.MaxRequests-w.count) {
		return false
	}
	return o.MaxBytes == 0 || l.count == 0 && w.bytes < o.MaxBytes ||
		l.bytes+bytes <= shareOfFree*(o.MaxBytes-w.bytes)
}

// Add queues a request. done is called once, at the end of this turn or a later one.
func (w *Window[Q, A, L]) Add(
	now port.Instant, rank core.Rank, ask Q, bytes int, done func(A, error),
) {
	r := Request[Q, A]{Payload: ask, Bytes: bytes, Start: now, Done: done}
	w.enqueue(w.classOf(rank), rank.Client, r)
}

// AddInTerm is Add for a request of the member itself that is valid only in the current term. It
// goes before normal requests. See FailInTerm.
func (w *Window[Q, A, L]) AddInTerm(now port.Instant, ask Q, bytes int, done func(A, error)) {
	r := Request[Q, A]{Payload: ask, Bytes: bytes, Start: now, Done: done}
	w.enqueue(InTerm, "", r)
}

// Queued reports whether any request is not in a batch yet.
func (w *Window[Q, A, L]) Queued() bool {
	r, _ := w.next()
	return r != nil
}

// QueuedInTerm reports whether a request from AddInTerm is not in a batch yet.
func (w *Window[Q, A, L]) QueuedInTerm() bool { return w.queues[InTerm].front != nil }

// Len returns the number of unanswered requests, queued or in flight.
func (w *Window[Q, A, L]) Len() int { return w.count }

// InFlight returns the number of batches that wait for a response.
func (w *Window[Q, A, L]) InFlight() int { return w.flying }

// Oldest returns the number of the oldest batch in flight, or the next number if there is none.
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

// Find returns the batch in flight with the given number, or nil.
func (w *Window[Q, A, L]) Find(number uint64) *Batch[Q, A, L] {
	if f := w.FindAny(number); f != nil && !f.landed {
		return f
	}
	return nil
}

// FindAny is like Find, but includes parked batches. The number 0 matches no batch.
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

// All yields the batches that are in flight or parked, oldest first. Batches may finish during the
// iteration.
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

// Parked yields the parked batches, oldest first. Batches may finish during the iteration.
func (w *Window[Q, A, L]) Parked(yield func(*Batch[Q, A, L]) bool) {
	w.All(func(f *Batch[Q, A, L]) bool { return !f.landed || yield(f) })
}

// Tally reports, for each client and class, the number of unanswered requests and the arrival time
// of the oldest. It reports nothing while the total is below BacklogThreshold.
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

// underWay yields the batches in flight, oldest first. Batches may finish during the iteration.
func (w *Window[Q, A, L]) underWay(yield func(*Batch[Q, A, L]) bool) {
	w.All(func(f *Batch[Q, A, L]) bool { return f.landed || yield(f) })
}

// classOf returns the class of a client's next request.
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
