package watches

import (
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
)

// checkPrevKV checks that prev_kv is the key before the event's revision, and is sent only on
// request. It is absent if the event created the key, and may be absent if the older revision was
// compacted before delivery. It must be absent if the response's view includes that compaction,
// even if the member has not yet removed the version.
func checkPrevKV(w *parsedWatch) *observed.Violation {
	for _, m := range w.responses {
		for _, e := range m.events {
			want := w.committedLog.FindEvent(e).GetPrevKv()
			switch got := e.GetPrevKv(); {
			case got == nil && want == nil:
			case !w.Request.GetPrevKv() && got != nil:
				return w.eventViolation(e, m.stamp, "prev_kv", "it was not requested: %s before %s", observed.FormatMessage(got), observed.FormatMessage(e))
			case !w.Request.GetPrevKv():
			case got == nil && !w.committedLog.CompactedBy(revisionOf(e), m.stamp):
				return w.eventViolation(e, m.stamp, "prev_kv", "it is missing at %s, though not compacted: the event is %s, want %s", observed.FormatTime(m.stamp),
					observed.FormatMessage(e), observed.FormatMessage(want))
			case got != nil && w.committedLog.CompactRevisionAt(m.revision) >= revisionOf(e):
				return w.eventViolation(e, m.stamp, "prev_kv", "it is sent, though it was compacted before the header's revision %d: %s before %s", m.revision,
					observed.FormatMessage(got), observed.FormatMessage(e))
			case got != nil && !proto.Equal(got, want):
				return w.eventViolation(e, m.stamp, "prev_kv", "before %s there was %s, not %s", observed.FormatMessage(e), observed.FormatMessage(want), observed.FormatMessage(got))
			}
		}
	}
	return nil
}
