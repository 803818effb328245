package serve

import (
	"time"

	"github.com/detcd/detcd/mark"
)

var markEvicted = mark.Rare("a stalled transfer is ended, as another call needs its memory")

// Stall reports that a held reservation waits for its client, which has moved so many bytes so far.
// Unless that number grows, or Resume is called, the owner is evicted after the stall timeout, as
// soon as another call lacks memory.
func (r *Reservation) Stall(o Owner, client string, progress int64) {
	if !r.Held() {
		return
	}
	if r.slot == nil {
		r.slot = &slot{laneKey: r.budget.keyOf(client, r)}
		r.slot.granted.Store(true)
	}
	b, t := r.budget, r.slot
	c := &b.config
	if t.stalling && progress-t.progress < c.Small/progressPart {
		return
	}
	t.stalling = true
	t.progress = progress
	c.Host.Lock()
	defer c.Host.Unlock()
	b.unstall(t)
	t.owner = o
	t.since = c.Host.Now()
	t.stalled = b.stalled.PushBack(t)
	b.arm()
}

// Resume takes Stall back. An eviction may still be on its way.
func (r *Reservation) Resume() {
	if r.slot == nil || !r.slot.stalling {
		return
	}
	r.slot.stalling = false
	host := r.budget.config.Host
	host.Lock()
	defer host.Unlock()
	r.budget.unstall(r.slot)
}

func (b *Budget) unstall(t *slot) {
	if t.stalled != nil {
		b.stalled.Remove(t.stalled)
		t.stalled = nil
	}
}

// expire returns the owners that have stalled for too long. It is called when memory is lacking.
func (b *Budget) expire() (evicted []Owner) {
	c := &b.config
	for b.stalled.Len() > 0 {
		t := b.stalled.Front().Value.(*slot)
		if c.Host.Now().Sub(t.since) < c.StallTimeout {
			break
		}
		markEvicted.Hit()
		b.unstall(t)
		if l := b.lanes[t.laneKey]; l != nil {
			l.stalls = true
		}
		evicted = append(evicted, t.owner)
	}
	b.arm()
	return evicted
}

// arm sets a timer for the next stall timeout, if calls are waiting.
func (b *Budget) arm() {
	if b.armed || b.stalled.Len() == 0 || b.waiting.Load() == 0 {
		return
	}
	c := &b.config
	b.armed = true
	left := c.StallTimeout - c.Host.Now().Sub(b.stalled.Front().Value.(*slot).since)
	c.Host.After(max(left, time.Millisecond), func() {
		var evicted []Owner
		c.Host.Lock()
		b.armed = false
		if b.waiting.Load() > 0 {
			evicted = b.expire()
		}
		c.Host.Unlock()
		notify(nil, evicted)
	})
}
