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

// Flush puts what waits into flights and sends them, as far as there is room. It reports whether there is
// room for more in another turn: of the usual requests, one turn takes half as many as may be under way.
// So the disk writes one half while the other one is applied.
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

// CanFlush says whether fill would begin a flight.
func (w *Window[Q, A, L]) CanFlush() bool {
	r, c := w.next()
	return r != nil && w.HasCapacity(c)
}

// HasCapacity says whether one more flight may be under way. The others leave some room for what is urgent.
func (w *Window[Q, A, L]) HasCapacity(c class) bool {
	underWay, span := w.options.MaxInFlight, w.options.MaxSpan
	if c == Urgent {
		underWay, span = underWay+(underWay+1)/2, span+(span+1)/2
	}
	if w.flying >= underWay || span > 0 && w.newest+1-w.Oldest() >= span {
		return false
	}
	// A flight leaves once there is room for all that waits, or for a quarter of what may be under way:
	// else each answer would be followed by a small one.
	most := w.options.MaxCost
	return c < usual || most == 0 || w.cost == 0 || w.cost+min(w.queues[usual].cost, most/4) <= most
}

// ResendAll sends every flight under way anew: there is somebody else to send it to.
func (w *Window[Q, A, L]) ResendAll(now port.Instant) {
	for f := range w.underWay {
		f.sent, f.wait = false, 0
		w.send(now, f)
	}
}

// SendUnsent tries to send what could not be sent before.
func (w *Window[Q, A, L]) SendUnsent(now port.Instant) {
	for f := range w.underWay {
		if !f.sent {
			w.send(now, f)
		}
	}
}

// MarkUnsent has a flight be sent again at the next tick: what was sent counts for nothing.
func (w *Window[Q, A, L]) MarkUnsent(f *Batch[Q, A, L]) { f.sent = false }

// Resubmit sends the requests of a flight as a new one.
func (w *Window[Q, A, L]) Resubmit(now port.Instant, f *Batch[Q, A, L]) {
	next := &Batch[Q, A, L]{requests: f.requests, class: f.class, bytes: f.bytes, cost: f.cost}
	w.end(f)
	w.launch(now, next)
}

// next returns the request that goes next, and its class; nil if none waits.
func (w *Window[Q, A, L]) next() (*Request[Q, A], class) {
	if w.count == 0 { // as in most turns
		return nil, 0
	}
	for c := range w.queues {
		if r := w.queues[c].next(); r != nil {
			return r, class(c)
		}
	}
	return nil, 0
}

// load takes the requests off their queues that the next flight has, from r on.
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
	if w.filling = all[:0]; cap(all) > lineRoomMost {
		w.filling = nil
	}
	return f
}

// together says whether requests of other classes may travel with those of class c. What is urgent takes
// others along where it loses nothing by that, as there are few.
func (w *Window[Q, A, L]) together(c class) bool {
	return w.options.MixClasses || c == Urgent && w.cost+w.queues[Urgent].cost+w.queues[usual].cost <= fewCost
}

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

// send sends a flight, or notes that it could not be sent.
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
