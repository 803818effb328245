package serve

import (
	"container/list"
	"slices"
	"time"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// semaphore is a fair semaphore for CPU-intensive work. It has few permits, so that short calls
// still get a CPU. It uses deficit round robin: clients get equal time, regardless of their number
// of calls and step sizes, so a heavy client delays only itself.
type semaphore struct {
	host     Host // its lock guards the rest, and each permit's queue, queueElem and since
	capacity int
	free     int
	// roundRobin lists the client queues, the next one first. An empty queue stays until its debt
	// is paid, or all permits are free.
	roundRobin list.List
	queues     map[string]*clientQueue
	// waiting counts the queued calls. It is read without the lock.
	waiting atomic.Int64
	// contendedSince is when calls began to wait. Earlier work is not charged.
	contendedSince port.Instant
}

const (
	// timeSlice is how long a call keeps a contended permit, and a client's quantum per round. A
	// run may take longer: only a longRead is preempted within a step.
	timeSlice = time.Millisecond
	// grantOverhead is charged for each run, besides its time. maxDebt caps a client's debt, as the
	// whole process may have been paused.
	grantOverhead, maxDebt = timeSlice / 8, time.Second
)

// From this many suspended reads on, each gives every other turn to the oldest. In step they
// would all finish last, and with deadlines none at all.
var manySuspended = mark.NewThreshold("serve.manySuspended", 2, 8)

// With this many suspended reads of one client, they take turns among themselves until one has
// finished. Otherwise all of them would finish late, and fill the memory for suspended reads.
var maxSuspendedPerClient = mark.NewThreshold("serve.maxSuspendedPerClient", 1, 3)

// clientQueue holds the waiting calls of one client.
type clientQueue struct {
	client    string
	waiters   list.List
	roundElem *list.Element
	// debt is the time that the client has used beyond its share.
	debt time.Duration
	// longestRun is the client's longest recent run. A call stays first in the queue until it has
	// run as long. Otherwise work in large steps would starve work in small ones.
	longestRun time.Duration
	// suspended lists the waiters that are in the middle of a read, the longest waiting first.
	suspended []*longRead
}

// permit is a call's hold on a semaphore, or its wait for one.
type permit struct {
	// These belong to the call's runner.
	sem      *semaphore    // nil if the permit is neither held nor awaited
	held     bool          // the call has seen the grant
	queued   bool          // its last step paused to wait for the grant
	runStart port.Instant  // when the current run began
	runTime  time.Duration // total time of its runs after since
	read     *longRead     // the read in progress, if any

	call      *Call
	queue     *clientQueue
	queueElem *list.Element // in queue; nil once granted
	since     port.Instant  // when it arrived, or last moved to the back of its queue
}

func (s *semaphore) init(h Host, n int) {
	s.host, s.capacity, s.free, s.queues = h, n, n, map[string]*clientQueue{}
}

var (
	markPermitYielded = mark.New("a call yields its permit after its time slice")
	markLeavesQueue   = mark.New("a call stops waiting for a permit")
)

// acquire reports whether the call holds a permit. If not, the call is queued, and woken on the
// grant. A call that has used its time slice yields to waiting calls.
func (s *semaphore) acquire(p *permit, c *Call) (held bool) {
	if p.sem == s && p.held && (s.waiting.Load() == 0 || s.host.Now().Sub(p.runStart) < timeSlice) {
		return true
	}
	if p.sem != s {
		p.release()
	}
	if next := s.acquireSlow(p, c); next != nil && next != c {
		next.Wake()
	}
	return p.held
}

// acquireSlow is acquire under the lock. If the call yields, next is the permit's new holder.
func (s *semaphore) acquireSlow(p *permit, c *Call) (next *Call) {
	s.host.Lock()
	defer s.host.Unlock()
	now := s.host.Now()
	switch p.call = c; {
	case p.held:
		markPermitYielded.Hit()
		s.charge(p, now)
		s.enqueue(p, now)
		if p.read != nil {
			p.queue.suspend(p)
		}
		next = s.dequeueNext()
	case p.sem != nil:
	case s.free > 0:
		s.free = s.free - 1
		p.since = now
		p.runTime = 0
	default:
		s.enqueue(p, now)
	}
	p.sem = s
	p.held = p.queueElem == nil
	p.queued = p.queueElem != nil
	p.runStart = now
	return next
}

func (s *semaphore) queueFor(client string) *clientQueue {
	q := s.queues[client]
	if q == nil {
		q = &clientQueue{client: client}
		q.roundElem, s.queues[client] = s.roundRobin.PushBack(q), q
	}
	return q
}

func (s *semaphore) removeQueue(q *clientQueue) {
	s.roundRobin.Remove(q.roundElem)
	delete(s.queues, q.client)
}

func (s *semaphore) enqueue(p *permit, now port.Instant) {
	q := s.queueFor(p.call.client)
	p.queue = q
	if p.held && p.runTime < q.longestRun {
		p.queueElem = q.waiters.PushFront(p)
	} else {
		p.queueElem = q.waiters.PushBack(p)
		p.since = now
		p.runTime = 0
	}
	if s.waiting.Add(1) == 1 {
		s.contendedSince = now
	}
}

// suspend positions a read that has just been queued. The read lets one new call of its client go
// first. At the back of a long queue it would hardly advance.
func (q *clientQueue) suspend(p *permit) {
	q.suspended = append(q.suspended, p.read)
	for _, read := range slices.Backward(q.suspended) {
		q.waiters.MoveToFront(read.permit.queueElem)
	}
	if fresh := p.queueElem.Next(); fresh != nil && len(q.suspended) < maxSuspendedPerClient.Get() {
		q.waiters.MoveToFront(fresh)
	}
}

// readIndex returns the position of a waiter in suspended, or -1.
func (q *clientQueue) readIndex(p *permit) int {
	return slices.IndexFunc(q.suspended, func(r *longRead) bool { return r.permit == p })
}

func (s *semaphore) dequeue(p *permit) {
	if i := p.queue.readIndex(p); i >= 0 {
		p.queue.suspended = slices.Delete(p.queue.suspended, i, i+1)
	}
	p.queue.waiters.Remove(p.queueElem)
	p.queue = nil
	p.queueElem = nil
	s.waiting.Add(-1)
}

// charge adds the contended part of a finished run to its client's debt.
func (s *semaphore) charge(p *permit, now port.Instant) {
	if s.waiting.Load() == 0 {
		return
	}
	q, elapsed := s.queueFor(p.call.client), min(now.Sub(max(p.runStart, s.contendedSince)), maxDebt)
	q.debt = min(q.debt+elapsed, maxDebt)
	q.longestRun = max(elapsed, q.longestRun-elapsed/2)
	p.runTime += elapsed
}

// dequeueNext removes and returns the next call to run. At least one call must be waiting.
func (s *semaphore) dequeueNext() *Call {
	for {
		switch q := s.roundRobin.Front().Value.(*clientQueue); {
		case q.debt > 0:
			q.debt -= timeSlice
			s.roundRobin.MoveToBack(q.roundElem)
		case q.waiters.Len() == 0:
			s.removeQueue(q)
		default:
			next := q.waiters.Front().Value.(*permit)
			if i := q.readIndex(next); i >= 0 {
				next = s.maybeGiveTurn(q.suspended[i])
			}
			s.dequeue(next)
			q.debt += grantOverhead
			return next.call
		}
	}
}

// maybeGiveTurn returns the waiter that takes the turn of a suspended read: see manySuspended. The
// turn counts as that of the read's own client, so new calls wait no longer for it.
func (s *semaphore) maybeGiveTurn(r *longRead) *permit {
	oldest, count := r, 0
	for e := s.roundRobin.Front(); e != nil && !r.gaveTurn; e = e.Next() {
		for _, other := range e.Value.(*clientQueue).suspended {
			count++
			if other.startedAt < oldest.startedAt {
				oldest = other
			}
		}
	}
	r.gaveTurn = count >= manySuspended.Get()
	if !r.gaveTurn {
		return r.permit
	}
	r.permit.queue.debt += readSlice
	oldest.permit.queue.debt -= readSlice
	return oldest.permit
}

// release passes the permit to the next call, or ends the wait for it.
func (p *permit) release() {
	s := p.sem
	if s == nil {
		return
	}
	next := s.handOff(p)
	p.sem = nil
	p.held = false
	p.queued = false
	if next != nil {
		next.Wake()
	}
}

// handOff gives up p, and returns the call that is granted a permit instead, if any.
func (s *semaphore) handOff(p *permit) *Call {
	s.host.Lock()
	defer s.host.Unlock()
	switch {
	case p.queueElem != nil:
		markLeavesQueue.Hit()
		q := p.queue
		s.dequeue(p)
		if q.waiters.Len() == 0 && q.debt <= 0 {
			s.removeQueue(q)
		}
	case s.waiting.Load() > 0:
		if p.held {
			s.charge(p, s.host.Now())
		}
		return s.dequeueNext()
	default:
		s.free++
		if s.free == s.capacity {
			s.roundRobin.Init()
			clear(s.queues)
		}
	}
	return nil
}

func (s *semaphore) inUse() int {
	s.host.Lock()
	defer s.host.Unlock()
	return s.capacity - s.free + int(s.waiting.Load())
}

// HoldsPermit reports whether the call holds or awaits a permit. Only the call's runner may use it.
func (c *Call) HoldsPermit() (held, waits bool) {
	p := &c.permit
	if p.sem == nil {
		return false, false
	}
	p.sem.host.Lock()
	defer p.sem.host.Unlock()
	return p.queueElem == nil, p.queueElem != nil
}

// Queue describes one client's waiting requests.
type Queue struct {
	Client   string
	Requests int
	// Oldest is how long the first of them has waited.
	Oldest time.Duration
}

// appendWaiting merges the waiting clients into all, which lists each client once.
func (s *semaphore) appendWaiting(all []Queue) []Queue {
	s.host.Lock()
	defer s.host.Unlock()
	now, n := s.host.Now(), len(all)
	for e := s.roundRobin.Front(); e != nil; e = e.Next() {
		q := e.Value.(*clientQueue)
		if q.waiters.Len() == 0 {
			continue
		}
		oldest := now.Sub(q.waiters.Front().Value.(*permit).since)
		entry := Queue{q.client, q.waiters.Len(), oldest}
		if i := slices.IndexFunc(all[:n], func(o Queue) bool { return o.Client == entry.Client }); i >= 0 {
			all[i] = Queue{entry.Client, entry.Requests + all[i].Requests, max(entry.Oldest, all[i].Oldest)}
		} else {
			all = append(all, entry)
		}
	}
	return all
}
