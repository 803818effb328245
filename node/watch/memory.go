package watch

import (
	"errors"
	"slices"

	"github.com/detcd/detcd/internal/mark"
)

// Scope selects the work of a step.
type Scope uint8

// Scopes of a step.
const (
	// InMemory is a small amount of work for live watchers, without disk reads.
	InMemory Scope = iota
	// LiveWatchers excludes watchers that are catching up.
	LiveWatchers
	// AllWatchers includes all work.
	AllWatchers
)

// Step is the result of Stream.StepWithin.
type Step struct {
	// Out and More are the results of Stream.Step.
	Out  []Response
	More bool
	// Live and Behind report that live watchers, or watchers that catch up, have work left.
	Live, Behind bool
	// Memory is the number of bytes that Out's events occupy until they are sent.
	Memory int
	// Needed, if not 0, is the memory that a watcher needs for its next revision. NeededLive
	// reports that this watcher is live. An InMemory step sets neither.
	Needed     int
	NeededLive bool
}

// errMemoryLimit means that a cohort's next revision exceeds the step's memory.
var errMemoryLimit = errors.New("a revision does not fit the memory of a step")

var markStepLacksMemory = mark.New("a watcher's next revision needs more memory than its step has")

// postpone requeues a cohort that lacks memory. The cohort runs first in the next step, for which
// the caller provides Step.Needed.
func (s *Stream) postpone(c *cohort, needed int) {
	markStepLacksMemory.Hit()
	s.result.Needed = needed
	s.result.NeededLive = c.live
	s.starved = c
	s.queueOf(c).push(c)
}

// resumeStarved moves the postponed cohort to the front of its queue.
func (s *Stream) resumeStarved(scope Scope) {
	c := s.starved
	if c == nil || scope == InMemory || scope == LiveWatchers && !c.live {
		return
	}
	s.starved = nil
	s.behindFirst = !c.live
	q := s.queueOf(c)
	waiting := q.waiting[q.head:]
	if i := slices.Index(waiting, c); i > 0 {
		copy(waiting[1:], waiting[:i])
		waiting[0] = c
	}
}

func (s *Stream) queueOf(c *cohort) *queue {
	if c.live {
		return &s.live
	}
	return &s.behind
}

// peakMemory returns the most memory needed at a time to send l to any of its watchers.
func (l *Large) peakMemory() (peak int) {
	o := &l.stream.options
	for _, w := range l.cohort.watchers {
		switch {
		case w.next > l.revision:
		case l.stream.shouldFragment(w, l.bytes):
			peak = max(peak, o.FragmentBytes, l.maxEventBytes)
		case !o.Buffered:
			peak = max(peak, min(pieceBytes, o.PackBytes), l.maxEventBytes)
		case l.stream.rejectReason(&Response{Large: l}) == "":
			return max(peak, l.bytes)
		}
	}
	return peak
}
