package watches

import (
	"github.com/detcd/detcd/linearizability"
)

// checkOrdered holds the promise that a watch tells events in the order of their revisions and never goes back. For the order within one revision see
// atomic.
func checkOrdered(w *parsedWatch) *linearizability.Violation {
	last := int64(0)
	for _, e := range w.events() {
		if revisionOf(e) < last {
			return w.eventViolation(e, 0, "ordered", "after revision %d it tells of %s", last, linearizability.Text(e))
		}
		last = revisionOf(e)
	}
	return nil
}
