package watches

import (
	"cmp"
	"slices"

	"github.com/detcd/detcd/linearizability/observed"
)

// checkStartRevision checks that a watch delivers nothing before its start revision, even a future
// one. Without a start revision, it starts after the created response's revision. That may be old
// if the member lags; checkCreatedRevisions bounds it.
func checkStartRevision(w *parsedWatch) *observed.Violation {
	for _, e := range w.events() {
		if revisionOf(e) < w.firstRevision {
			return w.eventViolation(e, 0, "starts where asked", "it starts at revision %d, but delivers %s", w.firstRevision, observed.FormatMessage(e))
		}
	}
	return nil
}

// checkCreatedRevisions checks that a process never goes back. A created response's revision is no
// older than any that the process sent to a watch before the request.
func checkCreatedRevisions(
	t *observed.CommittedLog, watches []*Record,
) *observed.Violation {
	type process struct{ member, incarnation uint64 }
	type header struct {
		stamp    uint64
		revision int64
	}
	headers := make(map[process][]header)
	for _, w := range watches {
		for _, m := range mergeFragments(w) {
			proc := process{w.Member, w.Incarnation}
			headers[proc] = append(headers[proc], header{m.stamp, m.revision})
		}
	}
	for proc, all := range headers {
		slices.SortStableFunc(all, func(a, b header) int { return cmp.Compare(a.stamp, b.stamp) })
		for i := 1; i < len(all); i++ {
			all[i].revision = max(all[i].revision, all[i-1].revision)
		}
		headers[proc] = all
	}
	for i, r := range watches {
		all := headers[process{r.Member, r.Incarnation}]
		before, _ := slices.BinarySearchFunc(all, r.Call, func(h header, call uint64) int { return cmp.Compare(h.stamp, call) })
		responses := mergeFragments(r)
		if before == 0 || len(responses) == 0 || responses[0].revision >= all[before-1].revision {
			continue
		}
		w := &parsedWatch{Record: r, committedLog: t, index: i}
		return w.violation("a member's state never goes back", "created as of revision %d, but that process had already reported %d",
			responses[0].revision, all[before-1].revision)
	}
	return nil
}
