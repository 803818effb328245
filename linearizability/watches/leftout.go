package watches

import (
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability"
)

// LeftOut returns the missed events: those in [first, last] that match a watch, but are not in
// received.
func LeftOut(t *linearizability.Truth, r *Record, first, last int64, received []*mvccpb.Event) (events []*mvccpb.Event) {
	w := &parsedWatch{Record: r}
	for _, e := range t.Since(first) {
		if revisionOf(e) > last {
			break
		}
		sameName := func(o *mvccpb.Event) bool { return linearizability.NameEvent(o) == linearizability.NameEvent(e) }
		if w.matches(e) && !slices.ContainsFunc(received, sameName) {
			events = append(events, e)
		}
	}
	return events
}
