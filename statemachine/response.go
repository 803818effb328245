package statemachine

import (
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/mvcc"
)

// Unread holds a response's pending reads of values that are not in memory. Apply selects the
// versions, and the responder loads them later, outside the event loop.
type Unread struct{ reads mvcc.PendingReads }

// Load completes whole ranges of the response until it has loaded about budget bytes, and reports
// whether more remain. It may wait for the disk, and any goroutine may call it. pinned is the view
// that was published during Apply. The last step returns the error, a ValueError; Load may then be
// retried.
func (u *Unread) Load(pinned *View, budget int) (more bool, err error) {
	if !u.reads.BelongTo(&pinned.keys) {
		panic("statemachine: Unread.Load called with a view of another machine")
	}
	return u.reads.Load(budget)
}

var markDeferredRead = mark.New("a response references values that are not in memory")

// loadOrDefer completes a read for the running request's response now, or leaves it to Unread.Load.
func (m *Machine) loadOrDefer(p mvcc.PendingRead) { m.unread.reads.LoadOrAdd(p) }

// takeUnread returns and clears the last request's pending reads, or nil.
func (m *Machine) takeUnread() *Unread {
	if m.unread.reads.Len() == 0 {
		return nil
	}
	markDeferredRead.Hit()
	u := new(m.unread)
	m.unread = Unread{}
	return u
}
