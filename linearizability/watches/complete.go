package watches

import (
	"github.com/detcd/detcd/linearizability"
)

// checkNoneMissed holds the promise that a watch misses nothing: it has told of all that matches, from where it begins up to the last revision that it has told of
// in full or bookmarked. What comes after that it may still tell: see CheckCaughtUp.
func checkNoneMissed(w *parsedWatch) *linearizability.Violation {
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

// checkComplete wants all events up to a revision to have been told in full.
func (w *parsedWatch) checkComplete(invariant string, upTo int64) *linearizability.Violation {
	received := make(map[linearizability.EventName]bool)
	for i := range w.responses {
		for _, e := range w.responses[i].events {
			received[linearizability.NameEvent(e)] = received[linearizability.NameEvent(e)] || w.responses[i].complete
		}
	}
	for _, e := range w.expected {
		if revisionOf(e) > upTo {
			break
		}
		if !received[linearizability.NameEvent(e)] {
			return w.eventViolation(e, 0, invariant, "it has told of everything up to revision %d, but not of %s", upTo, linearizability.Text(e))
		}
	}
	return nil
}

// CheckCaughtUp holds the promise that a watch lags only for a while: every watch that lives has told of everything up to the final revision. It is for the
// end of a run: the caller has waited long enough since the trouble was over.
func CheckCaughtUp(t *linearizability.Truth, watches []*Record, final int64) *linearizability.Violation {
	for i, r := range watches {
		w, v := parseWatch(t, i, r)
		switch {
		case v != nil:
			return v
		case !r.Live || len(w.responses) > 0 && w.responses[len(w.responses)-1].canceled:
			continue
		case !w.created:
			return w.violation("caught up", "it has not even been created")
		}
		if v := w.checkComplete("caught up", final); v != nil {
			return v
		}
	}
	return nil
}
