package watches

import (
	"github.com/detcd/detcd/linearizability"
)

// checkUnique checks that no event arrives twice. A transaction with an open-ended range delete can
// change a key more than once, and those are distinct events.
func checkUnique(w *parsedWatch) *linearizability.Violation {
	received := make(map[linearizability.EventName]int)
	for _, e := range w.events() {
		name := linearizability.NameEvent(e)
		received[name]++
		if received[name] > max(1, len(w.truth.Named(name))) {
			return w.eventViolation(e, 0, "unique", "it repeats %s", linearizability.Text(e))
		}
	}
	return nil
}
