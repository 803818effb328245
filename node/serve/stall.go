package serve

import (
	"time"

	"github.com/detcd/detcd/mark"
)

var markEvicted = mark.Rare("a stalled transfer is ended, as another call needs its memory")

// Stall reports that a held reservation waits for its client, which has moved so many bytes so far.
// Unless that number grows, or Resume is called, the owner is evicted after the stall timeout, as
// soon as another call needs memory of the same share.
func (r *Reservation) Stall(o Owner, client string, progress int64) {
	if !r.Held() {
		return
	}
	if r.slot == nil {
		r.slot = new(slot)
		r.slot.granted.Store(true)
	}
	s, t := r.share, r.slot
	c := &s.budget.config
	if t.stalling && progress-t.progress <= c.Small/progressPart {
		return
	}
	t.stalling = true
	t.progress = progress
	c.Host.Lock()
	defer c.Host.Unlock()
	s.unstall(t)
	t.owner = o
	t.client = client
	t.since = c.Host.Now()
	t.stalled = s.stalled.PushBack(t)
	s.arm()
}

// Resume takes Stall back. An eviction may still be on its way.
func (r *Reservation) Resume() {
	if r.slot == nil || !r.slot.stalling {
		return
	}
	r.slot.stalling = false
	host := r.share.budget.config.Host
	host.Lock()
	defer host.Unlock()
	r.share.unstall(r.slot)
}

func (s *share) unstall(t *slot) {
	if t.stalled != nil {
		s.stalled.Remove(t.stalled)
		t.stalled = nil
	}
}

// expire returns the owners that have stalled for too long. It is called when memory is lacking.
func (s *share) expire() (evicted []Owner) {
	c := &s.budget.config
	for s.stalled.Len() > 0 {
		t := s.stalled.Front().Value.(*slot)
		if c.Host.Now().Sub(t.since) < c.StallTimeout {
			break
		}
		markEvicted.Hit()
		s.unstall(t)
		if a := s.accounts[t.client]; a != nil {
			a.stalls = true
		}
		evicted = append(evicted, t.owner)
	}
	s.arm()
	return evicted
}

// arm sets a timer for the next stall timeout, if calls are waiting.
func (s *share) arm() {
	if s.armed || s.stalled.Len() == 0 || s.waiting.Load() == 0 {
		return
	}
	c := &s.budget.config
	s.armed = true
	left := c.StallTimeout - c.Host.Now().Sub(s.stalled.Front().Value.(*slot).since)
	c.Host.After(max(left, time.Millisecond), func() {
		var evicted []Owner
		c.Host.Lock()
		s.armed = false
		if s.waiting.Load() > 0 {
			evicted = s.expire()
		}
		c.Host.Unlock()
		notify(nil, evicted)
	})
}
