package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/detcd/detcd/mark"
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

// waiter is a request: a question Q that waits for an answer A.
type waiter[Q, A any] struct {
	ask   Q
	bytes int          // what it counts for in window.bytes
	start port.Instant // when it came
	done  func(A, error)
	line  *line[Q, A] // whose it is
}

// class says which requests go before which.
type class uint8

const (
	urgent  class = iota // Rank.First
	ofTerm               // by addForTerm
	usual                // all others
	classes = iota
)

// flight is requests that travel together. L is what its owner keeps with it.
type flight[Q, A, L any] struct {
	// number is not that of any other flight. With windowOptions.renumber it is that of the last sending, and 0 while nothing was sent.
	number   uint64
	requests []waiter[Q, A]
	class    class // of the first request
	bytes    int   // of all requests that it began with
	cost     int   // of these; see waiter.cost
	load     L

	sent   bool         // to whoever is to answer now
	landed bool         // see land
	over   bool         // its requests are answered
	tried  port.Instant // when it was sent last, or could not be
	wait   time.Duration
}

// carrier is the owner of a window, who knows what travels and how.
type carrier[Q, A, L any] interface {
	// joins says whether one more request may travel with those that a flight has already.
	joins(f *flight[Q, A, L], r *waiter[Q, A]) bool
	// send sends a flight. False means that nothing has left, since there is nobody to send it to; it is called again later. send may also take
	// the flight or give it up, and then what it returns does not matter.
	send(f *flight[Q, A, L]) bool
	// mayBeLost says whether something that was sent can be lost on its way, or its answer. Where not, nothing is sent twice to the same.
	mayBeLost() bool
	// tooLate is the error for requests that came at start and have waited too long. f is nil where they never got into a flight.
	tooLate(start port.Instant, f *flight[Q, A, L]) error
}

// windowOptions are the rules of a window.
type windowOptions struct {
	// underWay is how many flights may be without an answer. Requests that come meanwhile share the next ones.
	underWay int
	// span bounds how far the numbers of flights under way are apart: less than this. 0: no bound.
	span uint64
	// cost bounds what the requests under way cost together. What is more waits here, where clients take
	// turns: further on, each would wait for all that went before it. It holds for the usual ones. 0: no
	// bound.
	cost int
	// mixed lets requests of all classes travel together, always. See together.
	mixed bool
	// requests and bytes bound what has no answer. See admits. 0: no bound.
	requests, bytes int
	// timeout is how long a request waits for its answer.
	timeout time.Duration
	// alone has each request time out by itself. Else those of a flight do so together, with the oldest.
	alone bool
	// retry is after what time a flight without an answer is sent again, and doubling has each such time be twice the one before.
	retry    time.Duration
	doubling bool
	// retryUnsent is after what time a flight that could not be sent is tried again. 0: at the next tick.
	retryUnsent time.Duration
	// begun is the number of the flight before the first.
	begun int
	// renumber gives a flight another number each time it is sent, for owners to whom a late answer to an earlier sending says nothing.
	renumber bool
}

// window keeps the requests of one owner. Make one with newWindow.
type window[Q, A, L any] struct {
	options windowOptions
	carrier carrier[Q, A, L]
	later   func(func())

	// queues has the requests that are in no flight yet, by class.
	queues [classes]queue[Q, A]
	// filling are those of the flight that is being made. It is empty otherwise.
	filling []waiter[Q, A]
	// flights are the flights that are not over, oldest first, and those that ended while looping says that somebody walks over the list.
	flights []*flight[Q, A, L]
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

// newWindow returns an empty window. later has a function called at the end of the turn.
func newWindow[Q, A, L any](options windowOptions, carrier carrier[Q, A, L], later func(func())) *window[Q, A, L] {
	return &window[Q, A, L]{options: options, carrier: carrier, later: later, newest: uint64(options.begun)}
}

const (
	// shareOfFree is how many times as much a client may have waiting as there is still room for. So one
	// that floods leaves a fifth to others, two leave a ninth, and whoever comes next is let in (the
	// dynamic threshold of switches with shared memory; Choudhury and Hahne, 1998).
	shareOfFree = 4
	// urgentMost is how many urgent requests of one client go first. One that makes more at a time
	// mends nothing; the others take turns with everybody's.
	urgentMost = 32
	// crowdFrom is how many requests of a client are many.
	crowdFrom = 32
	// fewCost is what few requests cost together at most: some tens of small ones.
	fewCost = 64 << 10
)

// admits says whether one more request of a client may wait. What is urgent may, however many others do.
func (w *window[Q, A, L]) admits(rank Rank, bytes int) bool {
	o := &w.options
	if o.requests == 0 || w.classOf(rank) == urgent {
		return true
	}
	l := w.queues[usual].lineOf(rank.Client)
	if w.count >= o.requests || l.count >= shareOfFree*(o.requests-w.count) {
		return false
	}
	return o.bytes == 0 || l.count == 0 && w.bytes < o.bytes || l.bytes+bytes <= shareOfFree*(o.bytes-w.bytes)
}

// classOf is the class of a client's next request.
func (w *window[Q, A, L]) classOf(rank Rank) class {
	if rank.First && w.queues[urgent].lineOf(rank.Client).count < urgentMost {
		return urgent
	}
	return usual
}

// add has a request wait. done is called once, at the end of this turn or a later one.
func (w *window[Q, A, L]) add(now port.Instant, rank Rank, ask Q, bytes int, done func(A, error)) {
	w.enqueue(w.classOf(rank), rank.Client, waiter[Q, A]{ask: ask, bytes: bytes, start: now, done: done})
}

// addForTerm is add for a request of the member's own that this term alone has a place for: see
// giveUpOfTerm. It goes before the usual ones.
func (w *window[Q, A, L]) addForTerm(now port.Instant, ask Q, bytes int, done func(A, error)) {
	w.enqueue(ofTerm, "", waiter[Q, A]{ask: ask, bytes: bytes, start: now, done: done})
}

func (w *window[Q, A, L]) enqueue(c class, client string, r waiter[Q, A]) {
	q := &w.queues[c]
	r.line = q.lineOf(client)
	r.line.count++
	r.line.bytes += r.bytes
	w.count++
	w.bytes += r.bytes
	if w.stopped != nil {
		w.refuse([]waiter[Q, A]{r}, w.stopped)
		return
	}
	q.add(r)
}

// ofTermWait says whether a request that came by addForTerm is in no flight yet.
func (w *window[Q, A, L]) ofTermWait() bool { return w.queues[ofTerm].front != nil }

// waits says whether a request is in no flight yet.
func (w *window[Q, A, L]) waits() bool {
	r, _ := w.next()
	return r != nil
}

// mayFill says whether fill would begin a flight.
func (w *window[Q, A, L]) mayFill() bool {
	r, c := w.next()
	return r != nil && w.room(c)
}

// next returns the request that goes next, and its class; nil if none waits.
func (w *window[Q, A, L]) next() (*waiter[Q, A], class) {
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

// oldest is the number of the oldest flight that is under way; the one that comes next where there is none.
func (w *window[Q, A, L]) oldest() uint64 {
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

// fill puts what waits into flights and sends them, as far as there is room. It reports whether there is
// room for more in another turn: of the usual requests, one turn takes half as many as may be under way.
// So the disk writes one half while the other one is applied.
func (w *window[Q, A, L]) fill(now port.Instant) (more bool) {
	for begun := 0; ; {
		r, c := w.next()
		if r == nil {
			return false
		}
		if !w.room(c) {
			markNoRoom.Hit()
			return false
		}
		if c == usual && w.options.cost > 0 && begun > 0 && begun >= w.options.cost/2 {
			return true
		}
		markOvertakes.HitIf(c == urgent && !w.room(usual) && w.queues[usual].front != nil)
		f := w.load(r, c)
		if c == usual {
			begun += f.cost
		}
		w.launch(now, f)
	}
}

// load takes the requests off their queues that the next flight has, from r on.
func (w *window[Q, A, L]) load(r *waiter[Q, A], c class) *flight[Q, A, L] {
	f := &flight[Q, A, L]{class: c, requests: w.filling}
	mixed := w.together(c)
	joins := func(of class) bool {
		small := w.options.cost == 0 || c != usual || f.cost+r.cost() <= w.options.cost/2
		return small && (of == c || mixed && of != ofTerm) && w.carrier.joins(f, r)
	}
	for of := c; r != nil && (len(f.requests) == 0 || joins(of)); r, of = w.next() {
		f.bytes += r.bytes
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
func (w *window[Q, A, L]) together(c class) bool {
	return w.options.mixed || c == urgent && w.cost+w.queues[urgent].cost+w.queues[usual].cost <= fewCost
}

func (w *window[Q, A, L]) launch(now port.Instant, f *flight[Q, A, L]) {
	if !w.options.renumber {
		w.newest++
		f.number = w.newest
	}
	w.flights = append(w.flights, f)
	w.flying++
	w.cost += f.cost
	w.send(now, f)
}

// room says whether one more flight may be under way. The others leave some room for what is urgent.
func (w *window[Q, A, L]) room(c class) bool {
	underWay, span := w.options.underWay, w.options.span
	if c == urgent {
		underWay, span = underWay+(underWay+1)/2, span+(span+1)/2
	}
	if w.flying >= underWay || span > 0 && w.newest+1-w.oldest() >= span {
		return false
	}
	// A flight leaves once there is room for all that waits, or for a quarter of what may be under way:
	// else each answer would be followed by a small one.
	most := w.options.cost
	return c < usual || most == 0 || w.cost == 0 || w.cost+min(w.queues[usual].cost, most/4) <= most
}

// send sends a flight, or notes that it could not be sent.
func (w *window[Q, A, L]) send(now port.Instant, f *flight[Q, A, L]) {
	f.tried = now
	if w.options.renumber {
		f.number = w.newest + 1
	}
	w.looping++
	f.sent = w.carrier.send(f)
	w.looping--
	switch {
	case f.sent:
		w.newest = max(w.newest, f.number)
		if f.wait == 0 {
			f.wait = w.options.retry
		}
	case w.options.renumber:
		f.number = 0
	}
	w.sweep()
}

// sendAll sends every flight under way anew: there is somebody else to send it to.
func (w *window[Q, A, L]) sendAll(now port.Instant) {
	for f := range w.underWay {
		f.sent, f.wait = false, 0
		w.send(now, f)
	}
}

// sendUnsent tries to send what could not be sent before.
func (w *window[Q, A, L]) sendUnsent(now port.Instant) {
	for f := range w.underWay {
		if !f.sent {
			w.send(now, f)
		}
	}
}

// unsend has a flight be sent again at the next tick: what was sent counts for nothing.
func (w *window[Q, A, L]) unsend(f *flight[Q, A, L]) { f.sent = false }

// underWay walks over the flights that wait for an answer from elsewhere, oldest first. Flights may end meanwhile.
func (w *window[Q, A, L]) underWay(yield func(*flight[Q, A, L]) bool) {
	w.all(func(f *flight[Q, A, L]) bool { return f.landed || yield(f) })
}

// landed walks over the flights that have landed, oldest first. Flights may end meanwhile.
func (w *window[Q, A, L]) landed(yield func(*flight[Q, A, L]) bool) {
	w.all(func(f *flight[Q, A, L]) bool { return !f.landed || yield(f) })
}

// all walks over both.
func (w *window[Q, A, L]) all(yield func(*flight[Q, A, L]) bool) {
	w.looping++
	for _, f := range w.flights {
		if !f.over && !yield(f) {
			break
		}
	}
	w.looping--
	w.sweep()
}

// find returns the flight under way that has a number, nil if there is none.
func (w *window[Q, A, L]) find(number uint64) *flight[Q, A, L] {
	if f := w.unanswered(number); f != nil && !f.landed {
		return f
	}
	return nil
}

// unanswered is find for flights that have landed, too. None has the number 0.
func (w *window[Q, A, L]) unanswered(number uint64) *flight[Q, A, L] {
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

// land notes that a flight waits for something here before its requests can be answered. It is not
// sent again and makes room for another; its requests still time out.
func (w *window[Q, A, L]) land(f *flight[Q, A, L]) {
	if f.landed || f.over {
		panic(fmt.Sprintf("node: flight %d lands, but landed: %v, over: %v", f.number, f.landed, f.over))
	}
	f.landed = true
	w.lighten(f)
}

// relaunch sends the requests of a flight as a new one.
func (w *window[Q, A, L]) relaunch(now port.Instant, f *flight[Q, A, L]) {
	next := &flight[Q, A, L]{requests: f.requests, class: f.class, bytes: f.bytes, cost: f.cost}
	w.end(f)
	w.launch(now, next)
}

// lighten notes that a flight is under way no more.
func (w *window[Q, A, L]) lighten(f *flight[Q, A, L]) {
	w.flying--
	w.cost -= f.cost
}

// take ends a flight. The caller answers its requests.
func (w *window[Q, A, L]) take(f *flight[Q, A, L]) []waiter[Q, A] {
	requests := f.requests
	w.uncount(requests)
	w.end(f)
	w.sweep()
	return requests
}

// giveUp ends a flight with an error.
func (w *window[Q, A, L]) giveUp(f *flight[Q, A, L], err error) {
	w.fail(f.requests, err)
	w.end(f)
	w.sweep()
}

// giveUpSome ends some of a flight's requests with an error, and the flight if none is left.
func (w *window[Q, A, L]) giveUpSome(f *flight[Q, A, L], some func(waiter[Q, A]) bool, err error) {
	var out []waiter[Q, A]
	f.requests = slices.DeleteFunc(f.requests, func(r waiter[Q, A]) bool {
		is := some(r)
		if is {
			out = append(out, r)
		}
		return is
	})
	w.fail(out, err)
	if len(f.requests) == 0 {
		w.end(f)
		w.sweep()
	}
}

// giveUpOfTerm ends all that came by addForTerm with an error.
func (w *window[Q, A, L]) giveUpOfTerm(err error) {
	for f := range w.underWay {
		if f.class == ofTerm {
			w.giveUp(f, err)
		}
	}
	w.fail(w.queues[ofTerm].all(), err)
}

// tick gives up what took too long, and sends again what may have been lost or could not be sent.
func (w *window[Q, A, L]) tick(now port.Instant) {
	w.looping++
	for _, f := range w.flights {
		w.expire(now, f)
	}
	for c := range w.queues {
		if late := w.queues[c].cut(now.Add(-w.options.timeout)); len(late) > 0 {
			w.fail(late, w.carrier.tooLate(late[0].start, nil))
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
func (w *window[Q, A, L]) due(now port.Instant, f *flight[Q, A, L]) bool {
	if !f.sent {
		return now.Sub(f.tried) >= w.options.retryUnsent
	}
	return now.Sub(f.tried) >= f.wait && w.carrier.mayBeLost()
}

// nextWait is how long a flight that is sent again waits from then on.
func (w *window[Q, A, L]) nextWait(f *flight[Q, A, L]) time.Duration {
	if f.sent && w.options.doubling {
		return 2 * f.wait
	}
	return f.wait
}

var (
	markPartlyLate = mark.Rare("of the requests that travel together only some have waited too long")
	markLandedLate = mark.Rare("a request times out whose answer is there, and waits for the state to reach it")
)

// expire gives up what took too long of a flight.
func (w *window[Q, A, L]) expire(now port.Instant, f *flight[Q, A, L]) {
	if f.over || !w.late(now, f.requests[0]) {
		return
	}
	markLandedLate.HitIf(f.landed)
	if !w.options.alone {
		w.giveUp(f, w.carrier.tooLate(f.requests[0].start, f))
		return
	}
	if f.requests = w.expireFrom(now, f.requests, f); len(f.requests) == 0 {
		w.end(f)
	} else {
		markPartlyLate.Hit()
	}
}

// expireFrom gives up the first of a list that took too long, and returns the rest. Lists are in the order in which requests came.
func (w *window[Q, A, L]) expireFrom(now port.Instant, list []waiter[Q, A], f *flight[Q, A, L]) []waiter[Q, A] {
	n := 0
	for n < len(list) && w.late(now, list[n]) {
		n++
	}
	if n > 0 {
		w.fail(list[:n:n], w.carrier.tooLate(list[0].start, f))
	}
	if n == len(list) {
		return nil
	}
	return list[n:]
}

func (w *window[Q, A, L]) late(now port.Instant, r waiter[Q, A]) bool {
	return now.Sub(r.start) >= w.options.timeout
}

// tally tells how many requests of each client have no answer, and when the oldest of them came. It looks
// only where there are many altogether.
func (w *window[Q, A, L]) tally(tell func(client string, requests int, oldest port.Instant)) {
	if w.count < crowdFrom {
		return
	}
	w.tallies++
	see := func(r *waiter[Q, A]) {
		if l := r.line; l.tallied != w.tallies {
			l.tallied = w.tallies
			tell(l.client, l.count, r.start)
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

// stop answers all requests with an error, also those that come later. why says which: for those of a flight, or, with nil, for those that are in none. A flight for which it
// says nil goes on.
func (w *window[Q, A, L]) stop(why func(*flight[Q, A, L]) error) {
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

// stopWith is stop with one error for all.
func (w *window[Q, A, L]) stopWith(err error) {
	w.stop(func(*flight[Q, A, L]) error { return err })
}

// fail answers requests with an error, which counts.
func (w *window[Q, A, L]) fail(requests []waiter[Q, A], err error) {
	w.failed += uint64(len(requests))
	w.refuse(requests, err)
}

// refuse answers requests with an error.
func (w *window[Q, A, L]) refuse(requests []waiter[Q, A], err error) {
	if len(requests) == 0 {
		return
	}
	w.uncount(requests)
	w.later(func() {
		var none A
		for i := range requests {
			requests[i].done(none, err)
		}
	})
}

func (w *window[Q, A, L]) uncount(requests []waiter[Q, A]) {
	w.count -= len(requests)
	for i := range requests {
		l, bytes := requests[i].line, requests[i].bytes
		w.bytes -= bytes
		l.bytes -= bytes
		if l.count--; l.count == 0 {
			l.release()
		}
	}
}

// end notes that a flight's requests are answered. The list still has it, until sweep.
func (w *window[Q, A, L]) end(f *flight[Q, A, L]) {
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
func (w *window[Q, A, L]) sweep() {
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
		w.flights = slices.DeleteFunc(w.flights, func(f *flight[Q, A, L]) bool { return f.over })
	}
	w.ended = 0
}

// Len returns the number of unanswered requests, queued or in flight.
func (w *window[Q, A, L]) Len() int { return w.count }

// InFlight returns the number of batches that wait for a response.
func (w *window[Q, A, L]) InFlight() int { return w.flying }

// LastNumber returns the highest batch number assigned so far.
func (w *window[Q, A, L]) LastNumber() uint64 { return w.newest }

// Failures counts the requests that were given up, except by Stop.
func (w *window[Q, A, L]) Failures() uint64 { return w.failed }

// Retries counts how often Tick has resent a batch, or tried to.
func (w *window[Q, A, L]) Retries() uint64 { return w.retried }

// Number identifies the batch. With Options.Renumber, it is that of the last send, or 0 before.
func (f *flight[Q, A, L]) Number() uint64 { return f.number }

// Requests returns the batch's requests, oldest first.
func (f *flight[Q, A, L]) Requests() []waiter[Q, A] { return f.requests }

// Class returns the priority class of the first request.
func (f *flight[Q, A, L]) Class() class { return f.class }

// Bytes returns the size of the requests that the batch began with.
func (f *flight[Q, A, L]) Bytes() int { return f.bytes }

// Done reports whether the batch's requests have been answered.
func (f *flight[Q, A, L]) Done() bool { return f.over }

// Client returns the client that the request is charged to.
func (r *waiter[Q, A]) Client() string { return r.line.client }
