package watches

import (
	"github.com/detcd/detcd/linearizability"
)

// checkCancelReason checks that the server cancels a watch only after a compaction to
// compact_revision, with an older revision still undelivered. Any other cancellation must be
// requested, reject the create request, or be due to permissions or a cause in Record.Unread.
// checkIdleNotCanceled detects a canceled watch that had delivered everything in its range.
func checkCancelReason(w *parsedWatch) *linearizability.Violation {
	if len(w.responses) == 0 {
		return nil
	}
	m := &w.responses[len(w.responses)-1]
	switch {
	case !m.canceled && m.compactRevision != 0:
		return w.violation("compacted", "the response at %s has compact_revision %d, but does not cancel", linearizability.Clock(m.stamp), m.compactRevision)
	case !m.canceled, Forbidden(m.reason), w.Unread:
		return nil
	case m.compactRevision == 0:
		if requested := w.CancelCall > 0 && w.CancelCall < m.stamp; !requested && !m.created {
			return w.violation("compacted", "it was canceled at %s without a valid reason: %q", linearizability.Clock(m.stamp), m.reason)
		}
		return nil
	}
	next := w.Next()
	if next >= m.compactRevision {
		return w.violation("compacted", "it was canceled at %s for compact_revision %d, but its next revision is %d", linearizability.Clock(m.stamp), m.compactRevision, next)
	}
	for _, c := range w.truth.Compactions() {
		if c.Revision == m.compactRevision && w.truth.When(c.Place).Stamp <= m.stamp {
			return nil
		}
	}
	return w.violation("compacted", "it was canceled at %s for compact_revision %d, but there had been no such compaction", linearizability.Clock(m.stamp), m.compactRevision)
}
