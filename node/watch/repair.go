package watch

import (
	"errors"
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// A value that watchers need may be damaged on this member's disk. The member then fetches it from
// its peers. Meanwhile these watchers are suspended, and those of other ranges continue.

var (
	markAwaitingRepair  = mark.Rare("watchers wait for the repair of a damaged value")
	markWatchUnreadable = mark.Rare("a watch is cancelled because a value is unreadable")
)

// handleReadError suspends a cohort whose next value is unreadable. If the cohort has already
// waited for that value, no peer has it, and its watchers are cancelled.
func (s *Stream) handleReadError(c *cohort, v *statemachine.View, err error, out []Response) []Response {
	if s.awaitRepair(c, err) {
		return out
	}
	markWatchUnreadable.Hit()
	for _, w := range slices.Clone(c.watchers) {
		out = append(out, Response{WatchID: w.id, Revision: v.Revision(), Canceled: true, CancelReason: "detcd: " + err.Error()})
		s.removeWatcher(w)
	}
	return out
}

func (s *Stream) awaitRepair(c *cohort, err error) bool {
	var damaged *store.ValueError
	if s.options.Await == nil || !errors.As(err, &damaged) {
		return false
	}
	if damaged.Repeats(c.awaitedValue) {
		return false
	}
	markAwaitingRepair.Hit()
	c.awaitedValue, c.queued = damaged, true // queued keeps other code from scheduling it
	s.suspended++
	s.options.Await(damaged, func() { s.repairDone(c) })
	return true
}

// repairDone is called on the event loop, once per suspension of a cohort.
func (s *Stream) repairDone(c *cohort) {
	for {
		c.nextResumable = s.resumable.Load()
		if s.resumable.CompareAndSwap(c.nextResumable, c) {
			break
		}
	}
	if s.options.Wake != nil {
		s.options.Wake()
	}
}

// takeResumable requeues the cohorts whose wait for a repair is over.
func (s *Stream) takeResumable() {
	for c := s.resumable.Swap(nil); c != nil; {
		next := c.nextResumable
		c.nextResumable = nil
		s.suspended--
		if c.live {
			s.live.push(c)
		} else {
			s.behind.push(c)
		}
		c = next
	}
}
