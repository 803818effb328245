package watches

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// checkCancelReason checks that the server cancels a watch only after a compaction or gap to
// compact_revision, with an older revision still undelivered. Any other cancellation must be
// requested, reject the create request, or be due to permissions or a cause in Record.ReadFailed.
// checkIdleNotCanceled detects a canceled watch that had delivered everything in its range.
func checkCancelReason(w *parsedWatch) *observed.Violation {
	if len(w.responses) == 0 {
		return nil
	}
	m := &w.responses[len(w.responses)-1]
	switch {
	case !m.canceled && m.compactRevision != 0:
		return w.violation("compacted", "the response at %s has compact_revision %d, but does not cancel", observed.FormatTime(m.stamp), m.compactRevision)
	case !m.canceled, IsAuthReason(m.reason), w.ReadFailed:
		return nil
	case m.compactRevision == 0:
		if requested := w.CancelCall > 0 && w.CancelCall < m.stamp; !requested && !m.created {
			return w.violation("compacted", "it was canceled at %s without a valid reason: %q", observed.FormatTime(m.stamp), m.reason)
		}
		return nil
	}
	next := w.NextRevision()
	if next >= m.compactRevision {
		return w.violation("compacted", "it was canceled at %s for compact_revision %d, but its next revision is %d", observed.FormatTime(m.stamp), m.compactRevision, next)
	}
	if w.endsAtGap(m) {
		return nil
	}
	for _, c := range w.committedLog.Compactions() {
		if c.Revision == m.compactRevision &&
			w.committedLog.AppliedAt(c.Position).Stamp <= m.stamp {
			return nil
		}
	}
	return w.violation("compacted", "it was canceled at %s for compact_revision %d, but there had been no such compaction", observed.FormatTime(m.stamp), m.compactRevision)
}
