package watches

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// checkUnique checks that no event arrives twice. A transaction with an open-ended range delete can
// change a key more than once, and those are distinct events.
func checkUnique(w *parsedWatch) *observed.Violation {
	received := make(map[observed.EventKey]int)
	for _, e := range w.events() {
		name := observed.EventKeyOf(e)
		received[name]++
		if received[name] > max(1, len(w.committedLog.EventsWithKey(name))) {
			return w.eventViolation(e, 0, "unique", "it repeats %s",
				observed.FormatMessage(e))
		}
	}
	return nil
}
