package watches

import (
	"cmp"
	"slices"

	"github.com/detcd/detcd/linearizability"
)

// checkStartRevision holds the promise that a watch begins where it was asked to: at its start revision, also if that lies in the future. Without a start
// revision it begins behind the revision in the header of the created response. It never tells of anything older. That header's revision may be an
// old one, as a member may lag; checkCreatedRevisions says how old.
func checkStartRevision(w *parsedWatch) *linearizability.Violation {
	for _, e := range w.events() {
		if revisionOf(e) < w.firstRevision {
			return w.eventViolation(e, 0, "starts where asked", "it begins at revision %d, but tells of %s", w.firstRevision, linearizability.Text(e))
		}
	}
	return nil
}

// checkCreatedRevisions holds the promise that one run of one member does not go back: when a watch is created, the header names no older revision than that run
// had told any watch before this one was asked for.
func checkCreatedRevisions(t *linearizability.Truth, watches []*Record) *linearizability.Violation {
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
		before, _ := slices.BinarySearchFunc(all, r.Call, func(s header, call uint64) int { return cmp.Compare(s.stamp, call) })
		responses := mergeFragments(r)
		if before == 0 || len(responses) == 0 || responses[0].revision >= all[before-1].revision {
			continue
		}
		w := &parsedWatch{Record: r, truth: t, index: i}
		return w.violation("a member's state never goes back", "created as of revision %d, when that run of the member had shown %d",
			responses[0].revision, all[before-1].revision)
	}
	return nil
}
