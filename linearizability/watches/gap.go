package watches

import (
	"slices"

	"github.com/detcd/detcd/linearizability/observed"
)

// checkNoGapCrossed checks that a watch that starts before the end of a gap gets no event or
// bookmark from there on. Its client may have seen the lost cluster's revisions.
func checkNoGapCrossed(w *parsedWatch) *observed.Violation {
	for _, g := range w.committedLog.Gaps() {
		if !w.created || w.firstRevision >= g.Next {
			continue
		}
		for _, m := range w.responses {
			if !m.created && !m.canceled && m.revision >= g.Next {
				return w.violation("no watch crosses a gap", "it starts at revision %d, and "+
					"reaches %d at %s, although the cluster has skipped from %d to %d",
					w.firstRevision, m.revision, observed.FormatTime(m.stamp),
					g.Last, g.Next)
			}
		}
	}
	return nil
}

// endsAtGap reports whether a response cancels the watch at the end of a gap that existed by then.
func (w *parsedWatch) endsAtGap(m *mergedResponse) bool {
	return slices.ContainsFunc(w.committedLog.Gaps(), func(g observed.Gap) bool {
		return g.Next == m.compactRevision && w.committedLog.AppliedAt(g.Position).Stamp <= m.stamp
	})
}

// followsGap reports whether a gap that existed at the time of a response lies ahead of the watch.
func (w *parsedWatch) followsGap(m *mergedResponse) bool {
	return slices.ContainsFunc(w.committedLog.Gaps(), func(g observed.Gap) bool {
		return g.Next > w.NextRevision() && w.committedLog.AppliedAt(g.Position).Stamp <= m.stamp
	})
}
