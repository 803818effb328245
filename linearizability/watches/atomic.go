package watches

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// checkAtomic checks that a revision's events arrive in order, in one response or its fragments. An
// incomplete response counts as undelivered, but its events must still be in order.
func checkAtomic(w *parsedWatch) *observed.Violation {
	next := 0 // index in w.expected
	for i := range w.responses {
		m := &w.responses[i]
		for len(m.events) > 0 && next < len(w.expected) && revisionOf(w.expected[next]) < revisionOf(m.events[0]) {
			next++ // checkNoneMissed reports these
		}
		for n, e := range m.events {
			for next < len(w.expected) && revisionOf(w.expected[next]) < revisionOf(e) {
				if n > 0 && revisionOf(m.events[n-1]) == revisionOf(w.expected[next]) {
					return w.eventViolation(w.expected[next], m.stamp, "atomic", "the response at %s has only part of revision %d: %s is missing", observed.FormatTime(m.stamp), revisionOf(w.expected[next]), observed.FormatMessage(w.expected[next]))
				}
				next++
			}
			if next == len(w.expected) || observed.EventKeyOf(w.expected[next]) != observed.EventKeyOf(e) {
				return w.eventViolation(e, m.stamp, "atomic", "the response at %s has the events of revision %d in parts, or out of order, at %s", observed.FormatTime(m.stamp), revisionOf(e), observed.FormatMessage(e))
			}
			next++
		}
		if n := len(m.events); n > 0 && m.complete && next < len(w.expected) && revisionOf(w.expected[next]) == revisionOf(m.events[n-1]) {
			return w.eventViolation(w.expected[next], m.stamp, "atomic", "the response at %s ends within revision %d: %s is missing", observed.FormatTime(m.stamp), revisionOf(w.expected[next]), observed.FormatMessage(w.expected[next]))
		}
	}
	return nil
}
