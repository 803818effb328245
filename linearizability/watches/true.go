package watches

import (
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability"
)

// checkEventsMatch holds the promise that a watch tells only of what happened, in the range that was asked for, and passed by its filters. Nothing is told before
// a member has applied it. For prev_kv see checkPrevKV.
func checkEventsMatch(w *parsedWatch) *linearizability.Violation {
	for _, m := range w.responses {
		newest := w.truth.RevisionAt(m.stamp)
		for _, e := range m.events {
			switch {
			case !w.matches(e):
				return w.eventViolation(e, m.stamp, "filterable", "it is not about %s", linearizability.Text(e))
			case w.truth.Find(e) == nil:
				return w.unknownEventViolation(e, m.stamp)
			case revisionOf(e) > newest:
				return w.eventViolation(e, m.stamp, "nothing before it happened", "at %s revision %d was the newest, but it tells of %s", linearizability.Clock(m.stamp), newest, linearizability.Text(e))
			}
		}
	}
	return nil
}

// unknownEventViolation is the violation of an event that did not happen. Where one happened to that key in that revision, the difference is told.
func (w *parsedWatch) unknownEventViolation(e *mvccpb.Event, stamp uint64) *linearizability.Violation {
	v := w.eventViolation(e, stamp, "true", "nothing in the log is %s", linearizability.Text(e))
	for _, actual := range w.truth.Named(linearizability.NameEvent(e)) {
		v.Differences = linearizability.Differences(e.GetKv(), actual.GetKv())
	}
	return v
}
