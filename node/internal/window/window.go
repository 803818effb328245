package window

import (
	"fmt"
	"slices"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// This file is the window, in which requests wait for an answer from elsewhere: from a leader, from a round of reads, from the log.
//
// A request waits until there is room. Requests that wait together travel together: they are one flight, which has a number. A flight is
// sent, and sent again while no answer comes. It ends in one of three ways: it is answered, it has taken too long, or the window stops.
// Every request is answered exactly once, through the function that it came with. What travels, and how, is the owner's: see carrier.
//
// A window knows no leader, no term and nothing else of a member. Its owner uses the methods, and reads the fields that say so.
//
// Concurrency: a window belongs to its owner's turns. It calls no request's done itself: it has that done later, at the end of the turn.

// Request is a request: a question Q that waits for an answer A.
type Request[Q, A any] struct {
	Payload Q
	Bytes   int          // what it counts for in window.bytes
	Start   port.Instant // when it came
	Done    func(A, error)
	line    *line[Q, A] // whose it is
}

// class says which requests go before which.
type class uint8

const (
	Urgent  class = iota // Rank.First
	InTerm               // by addForTerm
	usual                // all others
	classes = iota
)

// Batch is requests that travel together. L is what its owner keeps with it.
type Batch[Q, A, L any] struct {
	// number is not that of any other flight. With windowOptions.renumber it is that of the last sending, and 0 while nothing was sent.
	number   uint64
	requests []Request[Q, A]
	class    class // of the first request
	bytes    int   // of all requests that it began with
	cost     int   // of these; see waiter.cost
	State    L

	sent   bool         // to whoever is to answer now
	landed bool         // see land
	over   bool         // its requests are answered
	tried  port.Instant // when it was sent last, or could not be
	wait   time.Duration
}

// Sender is the owner of a window, who knows what travels and how.
type Sender[Q, A, L any] interface {
	// CanJoin says whether one more request may travel with those that a flight has already.
	CanJoin(f *Batch[Q, A, L], r *Request[Q, A]) bool
	// Send sends a flight. False means that nothing has left, since there is nobody to send it to; it is called again later. send may also take
	// the flight or give it up, and then what it returns does not matter.
	Send(f *Batch[Q, A, L]) bool
	// MayBeLost says whether something that was sent can be lost on its way, or its answer. Where not, nothing is sent twice to the same.
	MayBeLost() bool
	// TimeoutError is the error for requests that came at start and have waited too long. f is nil where they never got into a flight.
	TimeoutError(start port.Instant, f *Batch[Q, A, L]) error
}

// Options are the rules of a window.
type Options struct {
	// MaxInFlight is how many flights may be without an answer. Requests that come meanwhile share the next ones.
	MaxInFlight int
	// MaxSpan bounds how far the numbers of flights under way are apart: less than this. 0: no bound.
	MaxSpan uint64
	// MaxCost bounds what the requests under way cost together. What is more waits here, where clients take
	// turns: further on, each would wait for all that went before it. It holds for the usual ones. 0: no
	// bound.
	MaxCost int
	// MixClasses lets requests of all classes travel together, always. See together.
	MixClasses bool
	// MaxRequests and bytes bound what has no answer. See admits. 0: no bound.
	MaxRequests, MaxBytes int
	// Timeout is how long a request waits for its answer.
	Timeout time.Duration
	// ExpireIndividually has each request time out by itself. Else those of a flight do so together, with the oldest.
	ExpireIndividually bool
	// Retry is after what time a flight without an answer is sent again, and doubling has each such time be twice the one before.
	Retry   time.Duration
	Backoff bool
	// RetryUnsent is after what time a flight that could not be sent is tried again. 0: at the next tick.
	RetryUnsent time.Duration
	// NumberedFrom is the number of the flight before the first.
	NumberedFrom int
	// Renumber gives a flight another number each time it is sent, for owners to whom a late answer to an earlier sending says nothing.
	Renumber bool
}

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

// classOf is the class of a client's next request.
func (w *Window[Q, A, L]) classOf(rank core.Rank) class {
	if rank.First && w.queues[Urgent].lineOf(rank.Client).count < urgentMost {
		return Urgent
	}
	return usual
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

// QueuedInTerm says whether a request that came by addForTerm is in no flight yet.
func (w *Window[Q, A, L]) QueuedInTerm() bool { return w.queues[InTerm].front != nil }

// Queued says whether a request is in no flight yet.
func (w *Window[Q, A, L]) Queued() bool {
	r, _ := w.next()
	return r != nil
}

// CanFlush says whether fill would begin a flight.
func (w *Window[Q, A, L]) CanFlush() bool {
	r, c := w.next()
	return r != nil && w.HasCapacity(c)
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

// Oldest is the number of the oldest flight that is under way; the one that comes next where there is none.
func (w *Window[Q, A, L]) Oldest() uint64 {
	for _, f := range w.flights {
		if !f.over && !f.landed {
			return f.number
		}
	}
	return w.newest + 1
}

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

// underWay walks over the flights that wait for an answer from elsewhere, oldest first. Flights may end meanwhile.
func (w *Window[Q, A, L]) underWay(yield func(*Batch[Q, A, L]) bool) {
	w.All(func(f *Batch[Q, A, L]) bool { return f.landed || yield(f) })
}

// Parked walks over the flights that have landed, oldest first. Flights may end meanwhile.
func (w *Window[Q, A, L]) Parked(yield func(*Batch[Q, A, L]) bool) {
	w.All(func(f *Batch[Q, A, L]) bool { return !f.landed || yield(f) })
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

// Park notes that a flight waits for something here before its requests can be answered. It is not
// sent again and makes room for another; its requests still time out.
func (w *Window[Q, A, L]) Park(f *Batch[Q, A, L]) {
	if f.landed || f.over {
		panic(fmt.Sprintf("node: flight %d lands, but landed: %v, over: %v", f.number, f.landed, f.over))
	}
	f.landed = true
	w.lighten(f)
}

// Resubmit sends the requests of a flight as a new one.
func (w *Window[Q, A, L]) Resubmit(now port.Instant, f *Batch[Q, A, L]) {
	next := &Batch[Q, A, L]{requests: f.requests, class: f.class, bytes: f.bytes, cost: f.cost}
	w.end(f)
	w.launch(now, next)
}

// lighten notes that a flight is under way no more.
func (w *Window[Q, A, L]) lighten(f *Batch[Q, A, L]) {
	w.flying--
	w.cost -= f.cost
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

// Tick gives up what took too long, and sends again what may have been lost or could not be sent.
func (w *Window[Q, A, L]) Tick(now port.Instant) {
	w.looping++
	for _, f := range w.flights {
		w.expire(now, f)
	}
	for c := range w.queues {
		if late := w.queues[c].cut(now.Add(-w.options.Timeout)); len(late) > 0 {
			w.failRequests(late, w.carrier.TimeoutError(late[0].Start, nil))
		}
	}
	for _, f := range w.flights {
		if !f.over && !f.landed && w.due(now, f) {
			f.wait = w.nextWait(f)
			w.retried++
			w.send(now, f)
		}
	}
	w.looping--
	w.sweep()
}

// due says whether a flight is to be sent again.
func (w *Window[Q, A, L]) due(now port.Instant, f *Batch[Q, A, L]) bool {
	if !f.sent {
		return now.Sub(f.tried) >= w.options.RetryUnsent
	}
	return now.Sub(f.tried) >= f.wait && w.carrier.MayBeLost()
}

// nextWait is how long a flight that is sent again waits from then on.
func (w *Window[Q, A, L]) nextWait(f *Batch[Q, A, L]) time.Duration {
	if f.sent && w.options.Backoff {
		return 2 * f.wait
	}
	return f.wait
}

var (
	markPartlyLate = mark.Rare("of the requests that travel together only some have waited too long")
	markLandedLate = mark.Rare("a request times out whose answer is there, and waits for the state to reach it")
)

// expire gives up what took too long of a flight.
func (w *Window[Q, A, L]) expire(now port.Instant, f *Batch[Q, A, L]) {
	if f.over || !w.Expired(now, f.requests[0]) {
		return
	}
	markLandedLate.HitIf(f.landed)
	if !w.options.ExpireIndividually {
		w.Fail(f, w.carrier.TimeoutError(f.requests[0].Start, f))
		return
	}
	if f.requests = w.expireFrom(now, f.requests, f); len(f.requests) == 0 {
		w.end(f)
	} else {
		markPartlyLate.Hit()
	}
}

// expireFrom gives up the first of a list that took too long, and returns the rest. Lists are in the order in which requests came.
func (w *Window[Q, A, L]) expireFrom(now port.Instant, list []Request[Q, A], f *Batch[Q, A, L]) []Request[Q, A] {
	n := 0
	for n < len(list) && w.Expired(now, list[n]) {
		n++
	}
	if n > 0 {
		w.failRequests(list[:n:n], w.carrier.TimeoutError(list[0].Start, f))
	}
	if n == len(list) {
		return nil
	}
	return list[n:]
}

func (w *Window[Q, A, L]) Expired(now port.Instant, r Request[Q, A]) bool {
	return now.Sub(r.Start) >= w.options.Timeout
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

// Len returns the number of unanswered requests, queued or in flight.
func (w *Window[Q, A, L]) Len() int { return w.count }

// InFlight returns the number of batches that wait for a response.
func (w *Window[Q, A, L]) InFlight() int { return w.flying }

// LastNumber returns the highest batch number assigned so far.
func (w *Window[Q, A, L]) LastNumber() uint64 { return w.newest }

// Failures counts the requests that were given up, except by Stop.
func (w *Window[Q, A, L]) Failures() uint64 { return w.failed }

// Retries counts how often Tick has resent a batch, or tried to.
func (w *Window[Q, A, L]) Retries() uint64 { return w.retried }

// Number identifies the batch. With Options.Renumber, it is that of the last send, or 0 before.
func (f *Batch[Q, A, L]) Number() uint64 { return f.number }

// Requests returns the batch's requests, oldest first.
func (f *Batch[Q, A, L]) Requests() []Request[Q, A] { return f.requests }

// Class returns the priority class of the first request.
func (f *Batch[Q, A, L]) Class() class { return f.class }

// Bytes returns the size of the requests that the batch began with.
func (f *Batch[Q, A, L]) Bytes() int { return f.bytes }

// Done reports whether the batch's requests have been answered.
func (f *Batch[Q, A, L]) Done() bool { return f.over }

// Client returns the client that the request is charged to.
func (r *Request[Q, A]) Client() string { return r.line.client }
