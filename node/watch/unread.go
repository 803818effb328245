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
	markWatchAside      = mark.Rare("watches wait for a value that is damaged here")
	markWatchUnreadable = mark.Rare("a watch ends, as a value that it is to tell can't be read")
)

// unreadable sets a cohort aside that can't be told what comes next. If that value was awaited already,
// nobody has it, and its watchers are cancelled.
func (s *Stream) unreadable(c *cohort, v *statemachine.View, err error, out []Response) []Response {
	if s.setAside(c, err) {
		return out
	}
	markWatchUnreadable.Hit()
	for _, w := range slices.Clone(c.watchers) {
		out = append(out, Response{WatchID: w.id, Revision: v.Revision(), Canceled: true, CancelReason: "detcd: " + err.Error()})
		s.remove(w)
	}
	return out
}

func (s *Stream) setAside(c *cohort, err error) bool {
	var damaged *statemachine.ValueError
	if s.options.Await == nil || !errors.As(err, &damaged) {
		return false
	}
	if damaged.Repeats(c.awaited) {
		return false
	}
	markWatchAside.Hit()
	c.awaited, c.queued = damaged, true // for all others it is like one that waits for its turn
	s.options.Await(damaged, func() { s.settle(c) })
	return true
}

// settle is called in a turn of the member, once for each time that a cohort was set aside.
func (s *Stream) settle(c *cohort) {
	for {
		c.nextSettled = s.settled.Load()
		if s.settled.CompareAndSwap(c.nextSettled, c) {
			break
		}
	}
	if s.options.Wake != nil {
		s.options.Wake()
	}
}

// takeSettled has cohorts go on that were set aside.
func (s *Stream) takeSettled() {
	for c := s.settled.Swap(nil); c != nil; {
		next := c.nextSettled
		c.nextSettled = nil
		if c.live {
			s.live.push(c)
		} else {
			s.behind.push(c)
		}
		c = next
	}
}
