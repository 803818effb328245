package explain

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/story"
)

// applyRecord is a member that applied an entry, in one of its lives.
type applyRecord struct {
	seat        *cluster.Seat
	incarnation int
	at          time.Duration
}

// formatApplies says which members applied an entry by a time, and when. Of several lives of a member the last one counts.
func formatApplies(e *appliedEntry, r *Narrator, asOf time.Duration) string {
	var texts []string
	for _, s := range r.Seats {
		last, count := time.Duration(-1), 0
		for _, a := range e.applies {
			if a.seat == s && a.at <= asOf {
				last, count = a.at, count+1
			}
		}
		switch {
		case count > 1:
			texts = append(texts, fmt.Sprintf("%s %s (%d times)", s.Name, linearizability.Clock(int64(last)), count))
		case count == 1:
			texts = append(texts, s.Name+" "+linearizability.Clock(int64(last)))
		}
	}
	if len(texts) == 0 {
		return "nobody yet"
	}
	return strings.Join(texts, ", ")
}

// appliedEntry is an entry of the log as some members had it. All should have the same.
type appliedEntry struct {
	*story.Entry
	applies []applyRecord
}

// recordApply notes what a member is about to apply.
func (r *Narrator) recordApply(p *cluster.Process, e node.LogEntry) {
	i := slices.IndexFunc(r.entries[e.Index], func(known *appliedEntry) bool {
		return known.Term == e.Term && bytes.Equal(known.Data, e.Data)
	})
	if i < 0 {
		entry := &appliedEntry{Entry: story.NewEntry(e)}
		i, r.entries[e.Index] = len(r.entries[e.Index]), append(r.entries[e.Index], entry)
		r.Story.SayOf(story.OfTrifles, "%s is the first to apply entry %d of term %d: %s",
			p.Seat.Name, e.Index, e.Term, entry)
	}
	entry := r.entries[e.Index][i]
	entry.applies = append(entry.applies, applyRecord{p.Seat, p.Seat.Starts, r.World.Now()})
}
