package watches

import (
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability/observed"
)

// MissedEvents returns the missed events: those in [first, last] that match a watch, but are not in
// received.
func MissedEvents(t *observed.CommittedLog, r *Record, first, last int64, received []*mvccpb.Event) (events []*mvccpb.Event) {
	w := &parsedWatch{Record: r}
	for _, e := range t.EventsSince(first) {
		if revisionOf(e) > last {
			break
		}
		sameName := func(o *mvccpb.Event) bool { return observed.EventKeyOf(o) == observed.EventKeyOf(e) }
		if w.matches(e) && !slices.ContainsFunc(received, sameName) {
			events = append(events, e)
		}
	}
	return events
}
