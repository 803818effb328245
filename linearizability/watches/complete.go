package watches

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// checkNoneMissed checks that a watch delivered all matching events from its start to its last
// complete or bookmarked revision. Later events may still arrive: see CheckCaughtUp.
func checkNoneMissed(w *parsedWatch) *observed.Violation {
	upTo := int64(0)
	for i := range w.responses {
		switch m := &w.responses[i]; {
		case m.isBookmark():
			upTo = max(upTo, m.revision)
		case len(m.events) > 0 && m.complete:
			upTo = max(upTo, revisionOf(m.events[len(m.events)-1]))
		}
	}
	return w.checkComplete("nothing missed", upTo)
}

// checkComplete checks that all events up to a revision arrived in complete responses.
func (w *parsedWatch) checkComplete(invariant string, upTo int64) *observed.Violation {
	received := make(map[observed.EventKey]bool)
	for i := range w.responses {
		for _, e := range w.responses[i].events {
			received[observed.EventKeyOf(e)] = received[observed.EventKeyOf(e)] || w.responses[i].complete
		}
	}
	for _, e := range w.expected {
		if revisionOf(e) > upTo {
			break
		}
		if !received[observed.EventKeyOf(e)] {
			return w.eventViolation(e, 0, invariant, "it should be complete up to revision %d, but has missed %s", upTo, observed.FormatMessage(e))
		}
	}
	return nil
}

// CheckCaughtUp checks that every live watch has delivered all events up to the final revision.
// Call it at the end of a run, long enough after the faults have healed.
func CheckCaughtUp(t *observed.CommittedLog, watches []*Record, final int64) *observed.Violation {
	for i, r := range watches {
		w, v := parseWatch(t, i, r)
		switch {
		case v != nil:
			return v
		case !r.Live || len(w.responses) > 0 && w.responses[len(w.responses)-1].canceled:
			continue
		case !w.created:
			return w.violation("caught up", "it was never created")
		}
		if v := w.checkComplete("caught up", final); v != nil {
			return v
		}
	}
	return nil
}
