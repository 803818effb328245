package watch

import (
	"cmp"
	"slices"
)

// Cursor says how far a watch is.
type Cursor struct {
	Watch int64 // its id
	// Next is the first revision that it has yet to look at.
	Next int64
	// Level: it has caught up once, and only looks at what the hub marks for it. Next may be long past then.
	Level bool
	// Shared has the ids of the watches that go on together with it, itself among them, in the order in which they joined.
	Shared []int64
}

// Cursors says how far each watch is, in the order of their ids. It takes time by the number of watches: it is for whoever wants to tell what a stream does, not for
// the stream's own work.
func (s *Stream) Cursors() []Cursor {
	all := make([]Cursor, 0, len(s.watchers))
	s.forEachCohort(func(c *cohort) {
		shared := make([]int64, len(c.watchers))
		for i, w := range c.watchers {
			shared[i] = w.id
			all = append(all, Cursor{Watch: w.id, Next: max(w.next, c.next), Level: c.live, Shared: shared})
		}
	})
	slices.SortFunc(all, func(a, b Cursor) int { return cmp.Compare(a.Watch, b.Watch) })
	return all
}
