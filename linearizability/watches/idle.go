package watches

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// checkIdleNotCanceled checks that a compaction does not cancel a watch whose range had no changes,
// as it has missed nothing. It skips MissedUnknown watches, and those that start in the past, whose
// clients cannot know when they have caught up.
func checkIdleNotCanceled(w *parsedWatch) *observed.Violation {
	if len(w.responses) == 0 || w.MissedUnknown {
		return nil
	}
	m := &w.responses[len(w.responses)-1]
	if m.compactRevision == 0 || w.Request.GetStartRevision() != 0 && w.Request.GetStartRevision() <= w.responses[0].revision {
		return nil
	}
	if w.followsGap(m) {
		return nil
	}
	next, newest := w.NextRevision(), w.committedLog.RevisionByStamp(m.stamp)
	for _, e := range w.committedLog.EventsSince(next) {
		if revisionOf(e) > newest {
			break
		}
		if w.inRange(e) {
			return nil
		}
	}
	return w.violation("idle is spared", "it was canceled at %s for compact_revision %d, but nothing happened in its range from revision %d to %d",
		observed.FormatTime(m.stamp), m.compactRevision, next, newest)
}
