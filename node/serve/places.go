package serve

import (
	"container/list"
	"slices"
	"time"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

// semaphore are for work that takes a processor for long. There are few, so that short calls still
// get a CPU. Clients get equal time at them, however many calls each has and however large its
// steps are: who asks for much delays itself. This is deficit round robin.
type semaphore struct {
	host     Host // its lock guards all that follows, and the tickets' line, entry and since
	capacity int
	free     int
	// roundRobin is the round of the lines, which begins at the front. A line in which nobody waits stays
	// until the round has paid its debt, or all places are free.
	roundRobin list.List
	queues     map[string]*clientQueue
	// waiting is how many calls wait. It is read without the lock.
	waiting atomic.Int64
	// contendedSince is since when calls have waited. Work before that has cost nobody anything.
	contendedSince port.Instant
}

const (
	// timeSlice is how long work goes on while others wait for its place, and what a client gets in a
	// round. A step is never cut short, so a turn may take longer.
	timeSlice = time.Millisecond
	// grantOverhead is what a turn costs besides its time. maxDebt is the most that a client can owe:
	// the whole process may have stood still.
	grantOverhead, maxDebt = timeSlice / 8, time.Second
)

// clientQueue is the calls of one client that wait.
type clientQueue struct {
	client    string
	waiters   list.List
	roundElem *list.Element
	// debt is the time that the client has had beyond its share.
	debt time.Duration
	// longestRun is the longest of its recent turns. A call stays first in the line until it has had
	// as much: or else work in small steps would get next to nothing beside work in large ones.
	longestRun time.Duration
}

// permit is a call's place, or its wait for one.
type permit struct {
	// These belong to who runs the call.
	sem      *semaphore    // nil: it has no place, and waits for none
	held     bool          // it has seen that it has the place
	queued   bool          // its last step has stopped to wait for one
	runStart port.Instant  // when its present turn began
	runTime  time.Duration // the time of its turns after since

	call      *Call
	queue     *clientQueue
	queueElem *list.Element // in the line; nil: it has a place
	since     port.Instant  // when it came, or last went to the end of its line
}

func (s *semaphore) init(h Host, n int) {
	s.host, s.capacity, s.free, s.queues = h, n, n, map[string]*clientQueue{}
}

var (
	markPermitYielded = mark.New("a call that has had its place for long gives way")
	markLeavesQueue   = mark.New("a call leaves the queue for a place")
)

// acquire says whether a call has a place. If not, it waits for one, and is woken then. A call that
// has had its place for long gives way to those that wait.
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

// acquireSlow is enter under the lock. If the call ends a turn, next is whose turn it is now.
func (s *semaphore) acquireSlow(p *permit, c *Call) (next *Call) {
	s.host.Lock()
	defer s.host.Unlock()
	now := s.host.Now()
	switch p.call = c; {
	case p.held:
		markPermitYielded.Hit()
		s.charge(p, now)
		s.enqueue(p, now)
		next = s.dequeueNext()
	case p.sem != nil:
	case s.free > 0:
		s.free, p.since, p.runTime = s.free-1, now, 0
	default:
		s.enqueue(p, now)
	}
	p.sem, p.held, p.queued, p.runStart = s, p.queueElem == nil, p.queueElem != nil, now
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
	if p.queue = q; p.held && p.runTime < q.longestRun {
		p.queueElem = q.waiters.PushFront(p)
	} else {
		p.queueElem, p.since, p.runTime = q.waiters.PushBack(p), now, 0
	}
	if s.waiting.Add(1) == 1 {
		s.contendedSince = now
	}
}

func (s *semaphore) dequeue(p *permit) {
	p.queue.waiters.Remove(p.queueElem)
	p.queue, p.queueElem = nil, nil
	s.waiting.Add(-1)
}

// charge adds a turn that ends to its client's debt, as far as others have waited for it.
func (s *semaphore) charge(p *permit, now port.Instant) {
	if s.waiting.Load() == 0 {
		return
	}
	q, elapsed := s.queueFor(p.call.client), min(now.Sub(max(p.runStart, s.contendedSince)), maxDebt)
	q.debt, q.longestRun = min(q.debt+elapsed, maxDebt), max(elapsed, q.longestRun-elapsed/2)
	p.runTime += elapsed
}

// dequeueNext takes the call out of its line whose turn it is. Somebody must be waiting.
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
			s.dequeue(next)
			q.debt += grantOverhead
			return next.call
		}
	}
}

// release gives the place to the next one, or ends the wait for it.
func (p *permit) release() {
	s := p.sem
	if s == nil {
		return
	}
	next := s.handOff(p)
	if p.sem, p.held, p.queued = nil, false, false; next != nil {
		next.Wake()
	}
}

// handOff returns the call that has the ticket's place now, if any.
func (s *semaphore) handOff(p *permit) *Call {
	s.host.Lock()
	defer s.host.Unlock()
	switch {
	case p.queueElem != nil:
		markLeavesQueue.Hit()
		q := p.queue
		if s.dequeue(p); q.waiters.Len() == 0 && q.debt <= 0 {
			s.removeQueue(q)
		}
	case s.waiting.Load() > 0:
		if p.held {
			s.charge(p, s.host.Now())
		}
		return s.dequeueNext()
	default:
		if s.free++; s.free == s.capacity {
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

// Place says whether the call has a place for long work, or waits for one. It is for who runs it.
func (c *Call) Place() (held, waits bool) {
	p := &c.permit
	if p.sem == nil {
		return false, false
	}
	p.sem.host.Lock()
	defer p.sem.host.Unlock()
	return p.queueElem == nil, p.queueElem != nil
}

// Queue is what one client waits for.
type Queue struct {
	Client   string
	Requests int
	// Oldest is for how long the first of them has waited.
	Oldest time.Duration
}

// appendWaiting adds those who wait here to all, which names each client once.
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
