package explain

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/report/story"
)

// applyRecord records that one incarnation of a member applied an entry.
type applyRecord struct {
	replica     *cluster.Replica
	incarnation int
	at          time.Duration
}

// formatApplies lists the members that had applied e by asOf, each with the time of its last apply.
func formatApplies(e *appliedEntry, na *Reporter, asOf time.Duration) string {
	var texts []string
	for _, s := range na.Replicas {
		last, count := time.Duration(-1), 0
		for _, a := range e.applies {
			if a.replica == s && a.at <= asOf {
				last, count = a.at, count+1
			}
		}
		switch {
		case count > 1:
			texts = append(texts, fmt.Sprintf("%s %s (%d times)", s.Name, observed.FormatTime(int64(last)), count))
		case count == 1:
			texts = append(texts, s.Name+" "+observed.FormatTime(int64(last)))
		}
	}
	if len(texts) == 0 {
		return "no member yet"
	}
	return strings.Join(texts, ", ")
}

// appliedEntry is a Raft log entry as some members applied it. All members should agree on it.
type appliedEntry struct {
	*story.Entry
	applies []applyRecord
}

// recordApply records an entry that a member is about to apply.
func (na *Reporter) recordApply(p *cluster.Process, e core.LogEntry) {
	i := slices.IndexFunc(na.entries[e.Index], func(known *appliedEntry) bool {
		return known.Term == e.Term && bytes.Equal(known.Data, e.Data)
	})
	if i < 0 {
		entry := &appliedEntry{Entry: story.NewEntry(e)}
		i = len(na.entries[e.Index])
		na.entries[e.Index] = append(na.entries[e.Index], entry)
		na.Story.SayOf(story.OfDetails, "%s is the first to apply entry %d of term %d: %s",
			p.Replica.Name, e.Index, e.Term, entry)
	}
	entry := na.entries[e.Index][i]
	entry.applies = append(entry.applies, applyRecord{p.Replica, p.Replica.Starts, na.World.Now()})
}
