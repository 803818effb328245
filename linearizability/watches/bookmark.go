package watches

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// checkBookmarks checks progress notifications. A response without events confirms delivery up to
// its header's revision, so no event up to that revision may follow. No header may be older than
// its response's events.
func checkBookmarks(w *parsedWatch) *observed.Violation {
	bookmark, bookmarkStamp := int64(0), uint64(0)
	for i := range w.responses {
		m := &w.responses[i]
		for _, e := range m.events {
			switch {
			case revisionOf(e) <= bookmark:
				return w.eventViolation(e, m.stamp, "bookmarkable", "a progress notification at %s had revision %d, but is followed by %s", observed.FormatTime(bookmarkStamp), bookmark, observed.FormatMessage(e))
			case m.complete && revisionOf(e) > m.revision:
				return w.eventViolation(e, m.stamp, "bookmarkable", "the header at %s has revision %d, which is older than its event %s", observed.FormatTime(m.stamp), m.revision, observed.FormatMessage(e))
			}
		}
		if m.isBookmark() && m.revision > bookmark {
			bookmark, bookmarkStamp = m.revision, m.stamp
		}
	}
	return nil
}
