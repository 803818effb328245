package retryqueue

import (
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

var (
	markWindowFull      = mark.Rare("requests wait because the window of batches in flight is full")
	markUrgentOvertakes = mark.Rare("an urgent request overtakes others that wait for capacity")
)

// Flush packs queued requests into batches and sends them, as far as the limits allow. One call
// takes about half of MaxCost in normal requests, so that the disk writes one half while the other
// is applied. It reports whether it stopped for that reason, and should be called in another turn.
func (w *Queue[Q, A, S]) Flush(now port.Instant) (more bool) {
	for taken := 0; ; {
		r, c := w.peek()
		if r == nil {
			return false
		}
		if !w.HasCapacity(c) {
			markWindowFull.Hit()
			return false
		}
		if c == normal && w.options.MaxCost > 0 && taken > 0 && taken >= w.options.MaxCost/2 {
			return true
		}
		markUrgentOvertakes.HitIf(c == Urgent && !w.HasCapacity(normal) &&
			w.queues[normal].front != nil)
		b := w.buildBatch(r, c)
		if c == normal {
			taken += b.cost
		}
		w.start(now, b)
	}
}

// CanFlush reports whether Flush would start a batch.
func (w *Queue[Q, A, S]) CanFlush() bool {
	r, c := w.peek()
	return r != nil && w.HasCapacity(c)
}

// HasCapacity reports whether another batch of class c may be in flight. Urgent batches may exceed
// MaxInFlight and MaxSpan by half.
func (w *Queue[Q, A, S]) HasCapacity(c class) bool {
	inFlight := w.options.MaxInFlight
	span := w.options.MaxSpan
	if c == Urgent {
		inFlight += (inFlight + 1) / 2
		span += (span + 1) / 2
	}
	if w.inFlight >= inFlight || span > 0 && w.lastNumber+1-w.Oldest() >= span {
		return false
	}
	// Wait until all queued requests fit, or a quarter of MaxCost. Otherwise each response would
	// release one small batch.
	maxCost := w.options.MaxCost
	return c < normal || maxCost == 0 || w.inFlightCost == 0 ||
		w.inFlightCost+min(w.queues[normal].cost, maxCost/4) <= maxCost
}

// ResendAll resends all batches in flight, and resets their backoff. Call it when the recipient
// changes.
func (w *Queue[Q, A, S]) ResendAll(now port.Instant) {
	for b := range w.inFlightBatches {
		b.sent = false
		b.retryAfter = 0
		w.send(now, b)
	}
}

// SendUnsent retries the batches that could not be sent.
func (w *Queue[Q, A, S]) SendUnsent(now port.Instant) {
	for b := range w.inFlightBatches {
		if !b.sent {
			w.send(now, b)
		}
	}
}

// MarkUnsent treats a batch as never sent, so that Tick sends it again.
func (w *Queue[Q, A, S]) MarkUnsent(b *Batch[Q, A, S]) { b.sent = false }

// Resubmit ends a batch, and sends its requests as a new one.
func (w *Queue[Q, A, S]) Resubmit(now port.Instant, b *Batch[Q, A, S]) {
	next := &Batch[Q, A, S]{
		requests: b.requests,
		class:    b.class,
		bytes:    b.bytes,
		cost:     b.cost,
	}
	w.end(b)
	w.start(now, next)
}

// peek returns the request to batch next and its class, or nil if none is queued.
func (w *Queue[Q, A, S]) peek() (*Request[Q, A], class) {
	if w.count == 0 { // the common case
		return nil, 0
	}
	for c := range w.queues {
		if r := w.queues[c].peek(); r != nil {
			return r, class(c)
		}
	}
	return nil, 0
}

// buildBatch dequeues the requests of the next batch, starting with r of class c.
func (w *Queue[Q, A, S]) buildBatch(r *Request[Q, A], c class) *Batch[Q, A, S] {
	b := &Batch[Q, A, S]{class: c, requests: w.scratch}
	mixed := w.mayMix(c)
	joins := func(next class) bool {
		small := w.options.MaxCost == 0 || c != normal || b.cost+r.cost() <= w.options.MaxCost/2
		return small && (next == c || mixed && next != InTerm) && w.sender.CanJoin(b, r)
	}
	for next := c; r != nil && (len(b.requests) == 0 || joins(next)); r, next = w.peek() {
		b.bytes += r.Bytes
		b.cost += r.cost()
		b.requests = append(b.requests, w.queues[next].pop())
	}
	all := b.requests
	b.requests = slices.Clone(all)
	clear(all)
	w.scratch = all[:0]
	if cap(all) > maxIdleCap.Get() {
		w.scratch = nil
	}
	return b
}

// mayMix reports whether requests of other classes may join a batch of class c. Without
// MixClasses, they join only an Urgent batch, and only if they are too few to delay it.
func (w *Queue[Q, A, S]) mayMix(c class) bool {
	return w.options.MixClasses ||
		c == Urgent &&
			w.inFlightCost+w.queues[Urgent].cost+w.queues[normal].cost <= maxMixedCost.Get()
}

// start adds a new batch to the window, and sends it.
func (w *Queue[Q, A, S]) start(now port.Instant, b *Batch[Q, A, S]) {
	if !w.options.Renumber {
		w.lastNumber++
		b.number = w.lastNumber
	}
	w.batches = append(w.batches, b)
	w.inFlight++
	w.inFlightCost += b.cost
	w.send(now, b)
}

// send sends a batch, or records that it could not be sent.
func (w *Queue[Q, A, S]) send(now port.Instant, b *Batch[Q, A, S]) {
	b.lastAttempt = now
	if w.options.Renumber {
		b.number = w.lastNumber + 1
	}
	w.iterating++
	b.sent = w.sender.Send(b)
	w.iterating--
	switch {
	case b.sent:
		w.lastNumber = max(w.lastNumber, b.number)
		if b.retryAfter == 0 {
			b.retryAfter = w.options.Retry
		}
	case w.options.Renumber:
		b.number = 0
	}
	w.sweep()
}
