package watches

import (
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
)

// checkPrevKV holds the promise of prev_kv. A watch that asked for it is told of the key as it was before the event's revision. There is none where the
// event created the key, and there may be none where that older revision had been compacted when the event was told. A watch that did not
// ask for it gets none. A view that shows a compaction shows nothing from before its revision, on any member, whatever it has removed so far.
func checkPrevKV(w *parsedWatch) *linearizability.Violation {
	for _, m := range w.responses {
		for _, e := range m.events {
			want := w.truth.Find(e).GetPrevKv()
			switch got := e.GetPrevKv(); {
			case got == nil && want == nil:
			case !w.Request.GetPrevKv() && got != nil:
				return w.eventViolation(e, m.stamp, "prev_kv", "nobody asked for one: %s before %s", linearizability.Text(got), linearizability.Text(e))
			case !w.Request.GetPrevKv():
			case got == nil && !w.truth.CompactedBy(revisionOf(e), m.stamp):
				return w.eventViolation(e, m.stamp, "prev_kv", "it is missing at %s, with no compaction up to there: %s, before which there was %s", linearizability.Clock(m.stamp),
					linearizability.Text(e), linearizability.Text(want))
			case got != nil && w.truth.CompactedAt(m.revision) >= revisionOf(e):
				return w.eventViolation(e, m.stamp, "prev_kv", "it is told, though it was compacted before revision %d, which is told of, too: %s before %s", m.revision,
					linearizability.Text(got), linearizability.Text(e))
			case got != nil && !proto.Equal(got, want):
				return w.eventViolation(e, m.stamp, "prev_kv", "before %s there was %s, not %s", linearizability.Text(e), linearizability.Text(want), linearizability.Text(got))
			}
		}
	}
	return nil
}
