package watches

import (
	"github.com/detcd/detcd/linearizability"
)

// checkCancelReason holds the promise that a watch ends by itself for one reason only: there was a compaction, to the revision that compact_revision names,
// and the watch had yet to tell of an older one. Any other end was asked for, or comes of damage to the member's disk. A watch that ends although it had told of everything in its
// range is not noticed here: see checkIdleNotCanceled.
func checkCancelReason(w *parsedWatch) *linearizability.Violation {
	if len(w.responses) == 0 {
		return nil
	}
	m := &w.responses[len(w.responses)-1]
	switch {
	case !m.canceled && m.compactRevision != 0:
		return w.violation("compacted", "the response at %s names compact_revision %d, but does not cancel", linearizability.Clock(m.stamp), m.compactRevision)
	case !m.canceled, Forbidden(m.reason), w.Unread:
		return nil
	case m.compactRevision == 0:
		if requested := w.CancelCall > 0 && w.CancelCall < m.stamp; !requested && !m.created {
			return w.violation("compacted", "it was canceled at %s for no reason that it names: %q", linearizability.Clock(m.stamp), m.reason)
		}
		return nil
	}
	next := w.Next()
	if next >= m.compactRevision {
		return w.violation("compacted", "it was canceled at %s for compact_revision %d, but goes on from %d", linearizability.Clock(m.stamp), m.compactRevision, next)
	}
	for _, c := range w.truth.Compactions() {
		if c.Revision == m.compactRevision && w.truth.When(c.Place).Stamp <= m.stamp {
			return nil
		}
	}
	return w.violation("compacted", "it was canceled at %s for compact_revision %d, which nothing was compacted to by then", linearizability.Clock(m.stamp), m.compactRevision)
}
