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

// application is a member that applied an entry, in one of its lives.
type application struct {
	seat *cluster.Seat
	life int
	at   time.Duration
}

// appliers says which members applied an entry by a time, and when. Of several lives of a member the last one counts.
func appliers(e *appliedEntry, r *Narrator, by time.Duration) string {
	var texts []string
	for _, s := range r.Seats {
		last, times := time.Duration(-1), 0
		for _, a := range e.by {
			if a.seat == s && a.at <= by {
				last, times = a.at, times+1
			}
		}
		switch {
		case times > 1:
			texts = append(texts, fmt.Sprintf("%s %s (%d times)", s.Name, linearizability.Clock(int64(last)), times))
		case times == 1:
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
	by []application
}

// applied notes what a member is about to apply.
func (r *Narrator) applied(p *cluster.Process, e node.LogEntry) {
	at := slices.IndexFunc(r.entries[e.Index], func(known *appliedEntry) bool {
		return known.Term == e.Term && bytes.Equal(known.Data, e.Data)
	})
	if at < 0 {
		one := &appliedEntry{Entry: story.NewEntry(e)}
		at, r.entries[e.Index] = len(r.entries[e.Index]), append(r.entries[e.Index], one)
		r.Story.SayOf(story.OfTrifles, "%s is the first to apply entry %d of term %d: %s",
			p.Seat.Name, e.Index, e.Term, one)
	}
	one := r.entries[e.Index][at]
	one.by = append(one.by, application{p.Seat, p.Seat.Starts, r.World.Now()})
}
