package watch

import (
	"errors"
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine"
)

// A value that watchers are to be told may be damaged on this member's disk. The member then asks the
// others for it. Meanwhile these watchers are set aside, and those of other ranges go on.

var (
	markAwaitingRepair  = mark.Rare("watches wait for a value that is damaged here")
	markWatchUnreadable = mark.Rare("a watch ends, as a value that it is to tell can't be read")
)

// handleReadError sets a cohort aside that can't be told what comes next. If that value was awaited already,
// nobody has it, and its watchers are cancelled.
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
	var damaged *statemachine.ValueError
	if s.options.Await == nil || !errors.As(err, &damaged) {
		return false
	}
	if damaged.Repeats(c.awaitedValue) {
		return false
	}
	markAwaitingRepair.Hit()
	c.awaitedValue, c.queued = damaged, true // for all others it is like one that waits for its turn
	s.options.Await(damaged, func() { s.repairDone(c) })
	return true
}

// repairDone is called in a turn of the member, once for each time that a cohort was set aside.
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

// takeResumable has cohorts go on that were set aside.
func (s *Stream) takeResumable() {
	for c := s.resumable.Swap(nil); c != nil; {
		next := c.nextResumable
		c.nextResumable = nil
		if c.live {
			s.live.push(c)
		} else {
			s.behind.push(c)
		}
		c = next
	}
}
