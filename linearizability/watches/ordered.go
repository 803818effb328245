package watches

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// checkOrdered checks that events arrive in revision order. checkAtomic checks the order within a
// revision.
func checkOrdered(w *parsedWatch) *observed.Violation {
	last := int64(0)
	for _, e := range w.events() {
		if revisionOf(e) < last {
			return w.eventViolation(e, 0, "ordered", "after revision %d it delivers %s", last, observed.FormatMessage(e))
		}
		last = revisionOf(e)
	}
	return nil
}
