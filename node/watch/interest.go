package watch

import (
	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine"
)

// Interest is a range of keys that somebody wants to be told about. It is attached to a member's Hub, which marks it.
type Interest struct {
	span span
	wake func()
	// doubt, unless nil, is called in a turn of the member when users or roles have changed. It must not block.
	onAuthChange func()
	// authState is the state of users and roles that whoever has a doubt knew as it asked to be attached.
	authState authState

	// first is the first revision with a matching event that has not been taken yet; 0: there is none, the interest is unmarked.
	first atomic.Int64
	// last is the newest revision with a matching event. Invariant: it is stored before first, so whoever takes a mark and then loads
	// last sees at least all that was marked by then.
	last atomic.Int64
	// hub's seen, while attached.
	hubMarkedRev atomic.Pointer[atomic.Int64]

	// What follows belongs to the hub.
	set    *interestSet
	minRev int64  // events below are of no interest
	slot   [2]int // places in the rosters
}

// NewInterest makes an interest in one key (end empty), in [key, end), or in all keys from key on (end is "\0"). wake is called in a turn
// of the member each time the interest goes from unmarked to marked, after the hub has seen all that was published; it must not block,
// and may attach and detach interests.
func NewInterest(key, end []byte, wake func()) *Interest {
	return &Interest{span: spanOf(key, end), wake: wake}
}

// Doubt has doubt called in a turn of the member when users or roles are others than v says: whoever may no longer see the keys need not wait for an event to find out. It must not
// block. The interest must not be attached yet.
func (i *Interest) Doubt(v *statemachine.View, onChange func()) {
	i.onAuthChange, i.authState = onChange, authStateOf(v)
}

// Take unmarks the interest, and says from which revision on there may be matching events that were not taken before. Views acquired
// afterwards hold them. Any goroutine may call it, one at a time.
func (i *Interest) Take() (from int64, marked bool) {
	from = i.first.Swap(0)
	return from, from != 0
}

// takeRange is Take with the last revision that may hold a matching event of those taken.
func (i *Interest) takeRange() (first, last int64, marked bool) {
	first = i.first.Swap(0)
	return first, i.last.Load(), first != 0
}

// markedRev is a revision up to which every matching event has led to a mark that is visible by now; 0 while not attached.
func (i *Interest) markedRev() int64 {
	if rev := i.hubMarkedRev.Load(); rev != nil {
		return rev.Load()
	}
	return 0
}

var markMarkedTwice = mark.New("an interest is marked again before its stream has looked")

// mark says that matching events lie within [first, last]; it reports whether the interest was unmarked before.
func (i *Interest) mark(first, last int64) (wasUnmarked bool) {
	if last < i.minRev {
		return false
	}
	i.last.Store(last)
	// An older mark that has not been taken stays: it is the earlier one.
	wasUnmarked = i.first.CompareAndSwap(0, max(first, i.minRev))
	markMarkedTwice.HitIf(!wasUnmarked)
	return wasUnmarked
}
