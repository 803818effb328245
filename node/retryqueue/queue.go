package retryqueue

import (
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

const (
	// freeShareFactor limits a client's unanswered requests to this multiple of the free capacity.
	// One flooding client thus leaves a fifth to others, two leave a ninth, and a new client is
	// still admitted. This is the dynamic threshold of shared-memory switches (Choudhury and Hahne,
	// 1998).
	freeShareFactor = 4
	// maxUrgentPerClient is how many requests of one client can be Urgent at a time. A repair needs
	// no more, so further requests get no priority.
	maxUrgentPerClient = 32
	// BacklogThreshold is the number of unanswered requests that counts as a backlog.
	BacklogThreshold = 32
)

// maxMixedCost is the highest total cost at which other requests may join an Urgent batch. It
// amounts to some tens of small requests.
var maxMixedCost = mark.NewThreshold("window.maxMixedCost", 1, 64<<10)

// Queue holds the unanswered requests of one owner. Q is the type of a payload, A that of a
// response, and S that of the owner's state in each batch. Create it with New.
type Queue[Q, A, S any] struct {
	options Options
	sender  Sender[Q, A, S]
	later   func(func())

	// queues holds the requests that are not in a batch yet, by class.
	queues [numClasses]fairQueue[Q, A]
	// scratch is a buffer for the batch that is being built. It is empty otherwise.
	scratch []Request[Q, A]
	// batches lists the unfinished batches, oldest first. A batch that finishes during an iteration
	// stays in the list until the iteration ends.
	batches []*Batch[Q, A, S]
	// iterating counts the iterations and sends in progress.
	iterating int
	// unswept counts the finished batches that are still in the list.
	unswept int

	inFlight     int    // batches that are neither finished nor parked
	inFlightCost int    // total of these batches
	stopErr      error  // if not nil, new requests fail with it
	tallies      uint64 // calls of Tally that have scanned the requests

	count      int    // unanswered requests, queued or in batches
	bytes      int    // total size of these requests
	lastNumber uint64 // see LastNumber
	failures   uint64 // see Failures
	retries    uint64 // see Retries
}

// New returns an empty Window. later must run its argument at the end of the turn.
func New[Q, A, S any](
	options Options, sender Sender[Q, A, S], later func(func()),
) *Queue[Q, A, S] {
	return &Queue[Q, A, S]{
		options:    options,
		sender:     sender,
		later:      later,
		lastNumber: uint64(options.NumberedFrom),
	}
}

// Admits reports whether a client may add a request of the given size. An Urgent request is always
// admitted.
func (w *Queue[Q, A, S]) Admits(rank core.Priority, bytes int) bool {
	o := &w.options
	if o.MaxRequests == 0 || w.classOf(rank) == Urgent {
		return true
	}
	cq := w.queues[normal].clientOf(rank.Client)
	if w.count >= o.MaxRequests || cq.count >= freeShareFactor*(o.MaxRequests-w.count) {
		return false
	}
	return o.MaxBytes == 0 || cq.count == 0 && w.bytes < o.MaxBytes ||
		cq.bytes+bytes <= freeShareFactor*(o.MaxBytes-w.bytes)
}

// Add queues a request. done is called once, at the end of this turn or a later one.
func (w *Queue[Q, A, S]) Add(
	now port.Instant, rank core.Priority, payload Q, bytes int, done func(A, error),
) {
	r := Request[Q, A]{Payload: payload, Bytes: bytes, Start: now, Done: done}
	w.enqueue(w.classOf(rank), rank.Client, r)
}

// AddInTerm is Add for a request of the member itself that is valid only in the current term. It
// goes before normal requests. See FailInTerm.
func (w *Queue[Q, A, S]) AddInTerm(now port.Instant, payload Q, bytes int, done func(A, error)) {
	r := Request[Q, A]{Payload: payload, Bytes: bytes, Start: now, Done: done}
	w.enqueue(InTerm, "", r)
}

// StartInTerm is AddInTerm for a request that overtakes all queues. It is sent at once, in a batch
// of its own, so the window must have capacity for that.
func (w *Queue[Q, A, S]) StartInTerm(now port.Instant, payload Q, done func(A, error)) {
	r := Request[Q, A]{Payload: payload, Start: now, Done: done}
	if w.register(InTerm, "", &r) {
		w.start(now, &Batch[Q, A, S]{class: InTerm, requests: []Request[Q, A]{r}, cost: r.cost()})
	}
}

// Queued reports whether any request is not in a batch yet.
func (w *Queue[Q, A, S]) Queued() bool {
	r, _ := w.peek()
	return r != nil
}

// QueuedInTerm reports whether a request from AddInTerm is not in a batch yet.
func (w *Queue[Q, A, S]) QueuedInTerm() bool { return w.queues[InTerm].front != nil }

// Len returns the number of unanswered requests, queued or in flight.
func (w *Queue[Q, A, S]) Len() int { return w.count }

// InFlight returns the number of batches that wait for a response.
func (w *Queue[Q, A, S]) InFlight() int { return w.inFlight }

// Oldest returns the number of the oldest batch in flight, or the next number if there is none.
func (w *Queue[Q, A, S]) Oldest() uint64 {
	for _, b := range w.batches {
		if !b.finished && !b.parked {
			return b.number
		}
	}
	return w.lastNumber + 1
}

// LastNumber returns the highest batch number assigned so far.
func (w *Queue[Q, A, S]) LastNumber() uint64 { return w.lastNumber }

// Failures counts the requests that were given up, except by Stop.
func (w *Queue[Q, A, S]) Failures() uint64 { return w.failures }

// Retries counts how often Tick has resent a batch, or tried to.
func (w *Queue[Q, A, S]) Retries() uint64 { return w.retries }

// Find returns the batch in flight with the given number, or nil.
func (w *Queue[Q, A, S]) Find(number uint64) *Batch[Q, A, S] {
	if b := w.FindAny(number); b != nil && !b.parked {
		return b
	}
	return nil
}

// FindAny is like Find, but includes parked batches. The number 0 matches no batch.
func (w *Queue[Q, A, S]) FindAny(number uint64) *Batch[Q, A, S] {
	if number == 0 {
		return nil
	}
	for _, b := range w.batches {
		if b.number == number && !b.finished {
			return b
		}
	}
	return nil
}

// All yields the batches that are in flight or parked, oldest first. Batches may finish during the
// iteration.
func (w *Queue[Q, A, S]) All(yield func(*Batch[Q, A, S]) bool) {
	w.iterating++
	for _, b := range w.batches {
		if !b.finished && !yield(b) {
			break
		}
	}
	w.iterating--
	w.sweep()
}

// Parked yields the parked batches, oldest first. Batches may finish during the iteration.
func (w *Queue[Q, A, S]) Parked(yield func(*Batch[Q, A, S]) bool) {
	w.All(func(b *Batch[Q, A, S]) bool { return !b.parked || yield(b) })
}

// Tally reports, for each client and class, the number of unanswered requests and the arrival time
// of the oldest. It reports nothing while the total is below BacklogThreshold.
func (w *Queue[Q, A, S]) Tally(report func(client string, requests int, oldest port.Instant)) {
	if w.count < BacklogThreshold {
		return
	}
	w.tallies++
	visit := func(r *Request[Q, A]) {
		if cq := r.client; cq.tallied != w.tallies {
			cq.tallied = w.tallies
			report(cq.name, cq.count, r.Start)
		}
	}
	for _, b := range w.batches {
		for i := range b.requests {
			visit(&b.requests[i])
		}
	}
	for c := range w.queues {
		for cq := w.queues[c].front; cq != nil; cq = cq.next {
			visit(&cq.queued[cq.head])
		}
	}
}

// inFlightBatches yields the batches in flight, oldest first. Batches may finish during the
// iteration.
func (w *Queue[Q, A, S]) inFlightBatches(yield func(*Batch[Q, A, S]) bool) {
	w.All(func(b *Batch[Q, A, S]) bool { return b.parked || yield(b) })
}

// classOf returns the class of a client's next request.
func (w *Queue[Q, A, S]) classOf(rank core.Priority) class {
	if rank.Urgent && w.queues[Urgent].clientOf(rank.Client).count < maxUrgentPerClient {
		return Urgent
	}
	return normal
}

func (w *Queue[Q, A, S]) enqueue(c class, client string, r Request[Q, A]) {
	if w.register(c, client, &r) {
		w.queues[c].push(r)
	}
}

// register counts a new request. It rejects the request, and returns false, after Stop.
func (w *Queue[Q, A, S]) register(c class, client string, r *Request[Q, A]) bool {
	r.client = w.queues[c].clientOf(client)
	r.client.count++
	r.client.bytes += r.Bytes
	w.count++
	w.bytes += r.Bytes
	if w.stopErr != nil {
		w.reject([]Request[Q, A]{*r}, w.stopErr)
	}
	return w.stopErr == nil
}
