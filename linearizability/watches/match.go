package watches

import (
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability/observed"
)

// checkEventsMatch checks that each event is in the log, is in the watched range, and passes the
// filters. No event may arrive before a member has applied it. See also checkPrevKV.
func checkEventsMatch(w *parsedWatch) *observed.Violation {
	for _, m := range w.responses {
		newest := w.committedLog.RevisionByStamp(m.stamp)
		for _, e := range m.events {
			switch {
			case !w.matches(e):
				return w.eventViolation(e, m.stamp, "filterable", "its range or filters exclude %s", observed.FormatMessage(e))
			case w.committedLog.FindEvent(e) == nil:
				return w.unknownEventViolation(e, m.stamp)
			case revisionOf(e) > newest:
				return w.eventViolation(e, m.stamp, "nothing before it happened", "at %s revision %d was the latest, but it delivers %s", observed.FormatTime(m.stamp), newest, observed.FormatMessage(e))
			}
		}
	}
	return nil
}

// unknownEventViolation returns the violation for an event that is not in the log. It includes the
// differences from a real event with that key and revision.
func (w *parsedWatch) unknownEventViolation(e *mvccpb.Event, stamp uint64) *observed.Violation {
	v := w.eventViolation(e, stamp, "true", "the log has no event %s",
		observed.FormatMessage(e))
	for _, actual := range w.committedLog.EventsWithKey(observed.EventKeyOf(e)) {
		v.Differences = observed.Differences(e.GetKv(), actual.GetKv())
	}
	return v
}
