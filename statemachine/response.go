package statemachine

import (
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/internal/mvcc"
)

// Unread are the key-values that an answer lacks, as they are not in memory. Applying names their
// versions. Whoever gives the answer reads them later, outside of the turn.
type Unread struct{ reads mvcc.PendingReads }

// Load completes the answer in steps: each reads whole ranges until it has about so many bytes, and
// says whether there is more. It may wait for the disk, and any goroutine may call it. pinned is the
// view that was the machine's published one during Apply. The error, a ValueError, comes with the
// last step. Load may be called again after it.
func (u *Unread) Load(pinned *View, budget int) (more bool, err error) {
	if !u.reads.BelongTo(&pinned.keys) {
		panic("statemachine: an answer is read while a view of another machine is pinned")
	}
	return u.reads.Load(budget)
}

var markDeferredRead = mark.New("an answer names values that are not in memory")

// loadOrDefer has versions come into the running request's answer: now, or by Unread.Load.
func (m *Machine) loadOrDefer(p mvcc.PendingRead) { m.unread.reads.LoadOrAdd(p) }

// takeUnread returns what the last request's answer lacks; nil: nothing.
func (m *Machine) takeUnread() *Unread {
	if m.unread.reads.Len() == 0 {
		return nil
	}
	markDeferredRead.Hit()
	u := new(m.unread)
	m.unread = Unread{}
	return u
}
