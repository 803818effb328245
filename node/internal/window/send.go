package window

import (
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

var (
	markNoRoom    = mark.Rare("requests wait, since as many flights are under way as may be")
	markOvertakes = mark.Rare("an urgent request goes before others that wait for room")
)

// Flush packs queued requests into batches and sends them, as far as the limits allow. One call
// takes about half of MaxCost in normal requests, so that the disk writes one half while the other
// is applied. It reports whether it stopped for that reason, and should be called in another turn.
func (w *Window[Q, A, L]) Flush(now port.Instant) (more bool) {
	for begun := 0; ; {
		r, c := w.next()
		if r == nil {
			return false
		}
		if !w.HasCapacity(c) {
			markNoRoom.Hit()
			return false
		}
		if c == usual && w.options.MaxCost > 0 && begun > 0 && begun >= w.options.MaxCost/2 {
			return true
		}
		markOvertakes.HitIf(c == Urgent && !w.HasCapacity(usual) && w.queues[usual].front != nil)
		f := w.load(r, c)
		if c == usual {
			begun += f.cost
		}
		w.launch(now, f)
	}
}

// CanFlush reports whether Flush would start a batch.
func (w *Window[Q, A, L]) CanFlush() bool {
	r, c := w.next()
	return r != nil && w.HasCapacity(c)
}

// HasCapacity reports whether another batch of class c may be in flight. Urgent batches may exceed
// MaxInFlight and MaxSpan by half.
func (w *Window[Q, A, L]) HasCapacity(c class) bool {
	underWay := w.options.MaxInFlight
	span := w.options.MaxSpan
	if c == Urgent {
		underWay = underWay + (underWay+1)/2
		span = span + (span+1)/2
	}
	if w.flying >= underWay || span > 0 && w.newest+1-w.Oldest() >= span {
		return false
	}
	// Wait until all queued requests fit, or a quarter of MaxCost. Otherwise each response would
	// release one small batch.
	most := w.options.MaxCost
	return c < usual || most == 0 || w.cost == 0 ||
		w.cost+min(w.queues[usual].cost, most/4) <= most
}

// ResendAll resends all batches in flight, and resets their backoff. Call it when the recipient
// changes.
func (w *Window[Q, A, L]) ResendAll(now port.Instant) {
	for f := range w.underWay {
		f.sent = false
		f.wait = 0
		w.send(now, f)
	}
}

// SendUnsent retries the batches that could not be sent.
func (w *Window[Q, A, L]) SendUnsent(now port.Instant) {
	for f := range w.underWay {
		if !f.sent {
			w.send(now, f)
		}
	}
}

// MarkUnsent treats a batch as never sent, so that Tick sends it again.
func (w *Window[Q, A, L]) MarkUnsent(f *Batch[Q, A, L]) { f.sent = false }

// Resubmit ends a batch, and sends its requests as a new one.
func (w *Window[Q, A, L]) Resubmit(now port.Instant, f *Batch[Q, A, L]) {
	next := &Batch[Q, A, L]{
		requests: f.requests,
		class:    f.class,
		bytes:    f.bytes,
		cost:     f.cost,
	}
	w.end(f)
	w.launch(now, next)
}

// next returns the request to batch next and its class, or nil if none is queued.
func (w *Window[Q, A, L]) next() (*Request[Q, A], class) {
	if w.count == 0 { // the common case
		return nil, 0
	}
	for c := range w.queues {
		if r := w.queues[c].next(); r != nil {
			return r, class(c)
		}
	}
	return nil, 0
}

// load dequeues the requests of the next batch, starting with r of class c.
func (w *Window[Q, A, L]) load(r *Request[Q, A], c class) *Batch[Q, A, L] {
	f := &Batch[Q, A, L]{class: c, requests: w.filling}
	mixed := w.together(c)
	joins := func(of class) bool {
		small := w.options.MaxCost == 0 || c != usual || f.cost+r.cost() <= w.options.MaxCost/2
		return small && (of == c || mixed && of != InTerm) && w.carrier.CanJoin(f, r)
	}
	for of := c; r != nil && (len(f.requests) == 0 || joins(of)); r, of = w.next() {
		f.bytes += r.Bytes
		f.cost += r.cost()
		f.requests = append(f.requests, w.queues[of].pop())
	}
	all := f.requests
	f.requests = slices.Clone(all)
	clear(all)
	w.filling = all[:0]
	if cap(all) > lineRoomMost {
		w.filling = nil
	}
	return f
}

// together reports whether requests of other classes may join a batch of class c. Without
// MixClasses, they join only an Urgent batch, and only if they are too few to delay it.
func (w *Window[Q, A, L]) together(c class) bool {
	return w.options.MixClasses ||
		c == Urgent && w.cost+w.queues[Urgent].cost+w.queues[usual].cost <= fewCost
}

// launch adds a new batch to the window, and sends it.
func (w *Window[Q, A, L]) launch(now port.Instant, f *Batch[Q, A, L]) {
	if !w.options.Renumber {
		w.newest++
		f.number = w.newest
	}
	w.flights = append(w.flights, f)
	w.flying++
	w.cost += f.cost
	w.send(now, f)
}

// send sends a batch, or records that it could not be sent.
func (w *Window[Q, A, L]) send(now port.Instant, f *Batch[Q, A, L]) {
	f.tried = now
	if w.options.Renumber {
		f.number = w.newest + 1
	}
	w.looping++
	f.sent = w.carrier.Send(f)
	w.looping--
	switch {
	case f.sent:
		w.newest = max(w.newest, f.number)
		if f.wait == 0 {
			f.wait = w.options.Retry
		}
	case w.options.Renumber:
		f.number = 0
	}
	w.sweep()
}
