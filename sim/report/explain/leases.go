package explain

import (
	"cmp"
	"slices"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/report/story"
)

// leaseDeadlines are the lease deadlines that a member tracks. Only a leader should have any.
type leaseDeadlines struct {
	deadlines []lease.Deadline       // sorted by id
	expired   map[int64]port.Instant // deadlines already logged as passed; never ranged
}

// logLeaseChanges adds the changes in a member's lease deadlines to the story.
func logLeaseChanges(p *cluster.Process) {
	t := cluster.Local[leaseDeadlines](p)
	before, now := t.deadlines, p.Replica.Host.Clock().Now()
	t.deadlines = p.Member.LeaseDeadlines()
	slices.SortFunc(t.deadlines, compareLeaseIDs)
	for _, e := range t.deadlines {
		remaining := e.At.Sub(now)
		previous, known := findDeadline(before, e.ID)
		switch {
		case !known && p.Role == core.Leader:
			logLease(p, "%s (leader) starts tracking lease %x: %s left", p.Replica.Name, e.ID, formatRemaining(remaining))
		case !known:
			logLease(p, "%s (not leader) starts tracking lease %x: %s left", p.Replica.Name, e.ID, formatRemaining(remaining))
		case previous != e.At:
			logLease(p, "%s resets lease %x to %s; it had %s left", p.Replica.Name, e.ID, formatRemaining(remaining), formatRemaining(previous.Sub(now)))
		case remaining <= 0 && t.expired[e.ID] != e.At:
			if t.expired == nil {
				t.expired = make(map[int64]port.Instant)
			}
			t.expired[e.ID] = e.At
			logLease(p, "%s (%v) finds lease %x expired", p.Replica.Name, p.Role, e.ID)
		}
	}
	for _, e := range before {
		if _, found := findDeadline(t.deadlines, e.ID); !found {
			logLease(p, "%s (%v) stops tracking lease %x; it had %s left", p.Replica.Name, p.Role, e.ID, formatRemaining(e.At.Sub(now)))
		}
	}
}

func logLease(p *cluster.Process, format string, args ...any) {
	p.Replica.Cluster.Story.SayOf(story.OfLease, format, args...)
}

func compareLeaseIDs(a, b lease.Deadline) int { return cmp.Compare(a.ID, b.ID) }

func findDeadline(deadlines []lease.Deadline, id int64) (port.Instant, bool) {
	i, found := slices.BinarySearchFunc(deadlines, lease.Deadline{ID: id}, compareLeaseIDs)
	if !found {
		return 0, false
	}
	return deadlines[i].At, true
}

// formatRemaining formats a lease's remaining time.
func formatRemaining(d time.Duration) string {
	if d <= 0 {
		return "no time"
	}
	return story.Brief(d)
}
