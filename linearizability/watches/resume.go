package watches

import (
	"bytes"
	"slices"

	"github.com/detcd/detcd/linearizability/observed"
)

// checkResume checks that a watch can resume on any member after its last delivered revision,
// without duplicates. checkNoneMissed holds for the old and the new watch, so there is no gap.
// checkCancelReason checks when the new one may be canceled.
func checkResume(w *parsedWatch) *observed.Violation {
	prev := w.Resumes
	if prev == nil {
		return nil
	}
	next, a, b := prev.NextRevision(), prev.Request, w.Request
	if b.GetStartRevision() != next || !bytes.Equal(a.GetKey(), b.GetKey()) || !bytes.Equal(a.GetRangeEnd(), b.GetRangeEnd()) ||
		!slices.Equal(a.GetFilters(), b.GetFilters()) {
		return w.violation("the record is one", "it does not resume from revision %d of %s", next, observed.FormatMessage(a))
	}
	for _, e := range w.events() {
		if revisionOf(e) < next {
			return w.eventViolation(e, 0, "resumable", "it resumes from revision %d, but repeats %s", next, observed.FormatMessage(e))
		}
	}
	return nil
}
