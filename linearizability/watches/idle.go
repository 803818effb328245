package watches

import (
	"github.com/detcd/detcd/linearizability"
)

// checkIdleNotCanceled checks that a compaction does not cancel a watch whose range had no changes,
// as it has missed nothing. It skips Unsure watches, and those that start in the past, whose
// clients cannot know when they have caught up.
func checkIdleNotCanceled(w *parsedWatch) *linearizability.Violation {
	if len(w.responses) == 0 || w.Unsure {
		return nil
	}
	m := &w.responses[len(w.responses)-1]
	if m.compactRevision == 0 || w.Request.GetStartRevision() != 0 && w.Request.GetStartRevision() <= w.responses[0].revision {
		return nil
	}
	next, newest := w.Next(), w.truth.RevisionAt(m.stamp)
	for _, e := range w.truth.Since(next) {
		if revisionOf(e) > newest {
			break
		}
		if w.inRange(e) {
			return nil
		}
	}
	return w.violation("idle is spared", "it was canceled at %s for compact_revision %d, but nothing happened in its range from revision %d to %d",
		linearizability.Clock(m.stamp), m.compactRevision, next, newest)
}
