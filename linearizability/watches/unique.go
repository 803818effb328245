package watches

import (
	"github.com/detcd/detcd/linearizability"
)

// checkUnique checks that no event arrives twice. A transaction with an open-ended range delete can
// change a key more than once, and those are distinct events.
func checkUnique(w *parsedWatch) *linearizability.Violation {
	received := make(map[linearizability.EventKey]int)
	for _, e := range w.events() {
		name := linearizability.EventKeyOf(e)
		received[name]++
		if received[name] > max(1, len(w.committedLog.EventsWithKey(name))) {
			return w.eventViolation(e, 0, "unique", "it repeats %s",
				linearizability.FormatMessage(e))
		}
	}
	return nil
}
