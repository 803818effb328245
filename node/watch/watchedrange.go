package watch

import (
	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine"
)

// WatchedRange is a watched key range. It is attached to a member's Registry, which marks it when a
// matching event is published.
type WatchedRange struct {
	span span
	wake func()
	// onAuthChange, if not nil, is called in a turn when users or roles change. It must not block.
	onAuthChange func()
	// authState is the state that the owner knew when it requested the attachment.
	authState authState

	// first is the first marked revision that is not taken yet, or 0 if the interest is unmarked.
	first atomic.Int64
	// last is the newest marked revision. Invariant: it is stored before first, so a load after
	// taking a mark covers everything marked by then.
	last atomic.Int64
	// registryMarkedRev points to Registry.markedRev while attached.
	registryMarkedRev atomic.Pointer[atomic.Int64]

	// The registry owns the remaining fields.
	set    *rangeSet
	minRev int64  // earlier events are ignored
	slot   [2]int // indexes in the two interestLists
}

// NewWatchedRange returns an interest in one key (end is empty), in [key, end), or in all keys from
// key on (end is "\0"). wake is called in a turn each time the range becomes marked, after the
// registry has scanned all published events. It must not block, and may attach and detach
// interests.
func NewWatchedRange(key, end []byte, wake func()) *WatchedRange {
	return &WatchedRange{span: spanOf(key, end), wake: wake}
}

// OnAuthChange registers an auth change callback, which runs in a turn when users or roles differ
// from those in v. A client that loses access thus notices without waiting for an event. onChange
// must not block. The interest must not be attached yet.
func (i *WatchedRange) OnAuthChange(v *statemachine.View, onChange func()) {
	i.onAuthChange, i.authState = onChange, authStateOf(v)
}

// Take unmarks the interest, and returns the first revision that may have a matching event not
// taken before. Views acquired afterwards contain these events. Any goroutine may call it, one at a
// time.
func (i *WatchedRange) Take() (from int64, marked bool) {
	from = i.first.Swap(0)
	return from, from != 0
}

// takeRange is like Take, but also returns the last marked revision.
func (i *WatchedRange) takeRange() (first, last int64, marked bool) {
	first = i.first.Swap(0)
	return first, i.last.Load(), first != 0
}

// markedRev returns a revision up to which every matching event has a visible mark, or 0 if the
// interest is not attached.
func (i *WatchedRange) markedRev() int64 {
	if rev := i.registryMarkedRev.Load(); rev != nil {
		return rev.Load()
	}
	return 0
}

var markMarkedTwice = mark.New("an interest is marked again before its stream takes the mark")

// mark records matching events in [first, last], and reports whether the interest was unmarked.
func (i *WatchedRange) mark(first, last int64) (wasUnmarked bool) {
	if last < i.minRev {
		return false
	}
	i.last.Store(last)
	// Keep a mark that is not taken yet, as it starts earlier.
	wasUnmarked = i.first.CompareAndSwap(0, max(first, i.minRev))
	markMarkedTwice.HitIf(!wasUnmarked)
	return wasUnmarked
}
