package serve

import (
	"time"

	"github.com/detcd/detcd/internal/mark"
)

var markEvicted = mark.Rare("a stalled transfer is ended, as another call needs its memory")

// Stall records that a held reservation waits for its client, which has transferred progress bytes
// so far. After the stall timeout, the owner is evicted as soon as another call lacks memory.
// Progress of at least SmallBytes/progressDivisor bytes restarts the timeout, and Resume cancels
// it.
func (r *Reservation) Stall(o Owner, client string, progress int64) {
	if !r.Held() {
		return
	}
	if r.state == nil {
		r.state = &claimState{queueKey: r.budget.keyOf(client, r)}
		r.state.granted.Store(true)
	}
	b, cs := r.budget, r.state
	c := &b.config
	moved := cs.unread && cs.stalling && progress > cs.progress
	if cs.stalling && progress-cs.progress < c.SmallBytes/progressDivisor && !moved {
		return
	}
	cs.stalling = true
	cs.progress = progress
	c.Host.Lock()
	defer c.Host.Unlock()
	b.unstall(cs)
	if r.stage == work && !cs.inReserve && !cs.throttled {
		cs.throttled = true
		b.addThrottled(cs, r.bytes)
	}
	cs.owner = o
	cs.since = c.Host.Now()
	if moved {
		cs.queue.movedAt = cs.since
	}
	cs.stalledElem = b.stalled.PushBack(cs)
	b.armStallTimer()
}

// overdue reports whether the stall timeout has expired, and no progress has restarted it.
func (r *Reservation) overdue() bool {
	if r.state == nil || !r.state.stalling {
		return false
	}
	host := r.budget.config.Host
	host.Lock()
	defer host.Unlock()
	return r.state.stalledElem == nil
}

// addThrottled counts the memory of a response that has had to wait for its client.
func (b *Budget) addThrottled(cs *claimState, bytes int64) {
	b.throttled.Add(bytes)
	q := b.queueOf(cs.queueKey)
	q.throttled += bytes
	b.deleteIfIdle(q)
}

// stallWrite is Stall for the memory of an applied write. The client cannot request that response
// again, so the memory is parked, and evicted only as a last resort: see Budget.mustDrop.
func (r *Reservation) stallWrite(o Owner, client string, progress int64) {
	if !r.Held() || r.state != nil && r.state.inReserve {
		return
	}
	if r.state == nil || !r.state.unread {
		b := r.budget
		cs := &claimState{queueKey: b.keyOf(client, r), unread: true}
		if r.state != nil {
			cs.queueKey = r.state.queueKey
		}
		cs.granted.Store(true)
		r.park()
		b.config.Host.Lock()
		cs.queue = b.queueOf(queueKey{client: client, stage: parked})
		cs.queue.held += r.bytes
		b.config.Host.Unlock()
		r.state = cs
	}
	r.Stall(o, client, progress)
}

// mustDrop reports whether a write's unread response must be evicted: parked memory blocks a write,
// and the client takes none of its responses. On a slow link they wait for each other.
func (b *Budget) mustDrop(cs *claimState) bool {
	c := &b.config
	if b.heldIn(parked) <= b.sixteenths(maxParkedFraction) ||
		c.Host.Now().Sub(cs.queue.movedAt) < c.StallTimeout {
		return false
	}
	for s := range b.roundRobin {
		for e := b.roundRobin[s].Front(); e != nil; e = e.Next() {
			if e.Value.(*claimQueue).share == Writes {
				return true
			}
		}
	}
	return false
}

// Resume undoes Stall. An eviction may still be in flight.
func (r *Reservation) Resume() {
	if r.state == nil || !r.state.stalling {
		return
	}
	r.state.stalling = false
	host := r.budget.config.Host
	host.Lock()
	defer host.Unlock()
	if r.state.unread {
		r.state.queue.movedAt = host.Now()
	}
	r.budget.unstall(r.state)
}

func (b *Budget) unstall(cs *claimState) {
	if cs.stalledElem != nil {
		b.stalled.Remove(cs.stalledElem)
		cs.stalledElem = nil
	}
}

// expireStalled removes and returns the owners whose stall timeout has expired. It is called when
// memory is short.
func (b *Budget) expireStalled() (evicted []Owner) {
	c := &b.config
	for b.stalled.Len() > 0 {
		cs := b.stalled.Front().Value.(*claimState)
		if c.Host.Now().Sub(cs.since) < c.StallTimeout {
			break
		}
		if cs.unread && !b.mustDrop(cs) {
			cs.since = c.Host.Now()
			b.stalled.MoveToBack(cs.stalledElem)
			continue
		}
		markEvicted.Hit()
		b.unstall(cs)
		if q := b.queues[cs.queueKey]; q != nil && (q.held > 0 || q.waiters.Len() > 0) {
			q.hasStalled = true
		}
		evicted = append(evicted, cs.owner)
	}
	b.armStallTimer()
	return evicted
}

// armStallTimer sets a timer for the next stall timeout, if calls are waiting.
func (b *Budget) armStallTimer() {
	if b.timerArmed || b.stalled.Len() == 0 || b.waiting.Load() == 0 {
		return
	}
	c := &b.config
	b.timerArmed = true
	remaining := c.StallTimeout - c.Host.Now().Sub(b.stalled.Front().Value.(*claimState).since)
	c.Host.After(max(remaining, time.Millisecond), func() {
		var evicted []Owner
		c.Host.Lock()
		b.timerArmed = false
		if b.waiting.Load() > 0 {
			evicted = b.expireStalled()
		}
		c.Host.Unlock()
		notify(nil, evicted)
	})
}
