package watch

import (
	"cmp"
	"slices"
)

// Cursor is the position of a watch in the event log.
type Cursor struct {
	Watch int64 // the watch id
	// Next is the first revision that the watch has not scanned.
	Next int64
	// Synced reports that the watch is synced, and scans only revisions that the registry marks.
	// Next may then be old.
	Synced bool
	// Shared lists the watches that share this cursor, including this one, in joining order.
	Shared []int64
}

// Cursors returns the cursor of each watch, sorted by id. It visits every watch, and is meant for
// diagnostics only.
func (s *Stream) Cursors() []Cursor {
	all := make([]Cursor, 0, len(s.watchers))
	s.forEachCohort(func(c *cohort) {
		shared := make([]int64, len(c.watchers))
		for i, w := range c.watchers {
			shared[i] = w.id
			all = append(all, Cursor{Watch: w.id, Next: max(w.next, c.next), Synced: c.live, Shared: shared})
		}
	})
	slices.SortFunc(all, func(a, b Cursor) int { return cmp.Compare(a.Watch, b.Watch) })
	return all
}
