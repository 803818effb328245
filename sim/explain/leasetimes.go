package explain

import (
	"cmp"
	"slices"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/lessor"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/story"
)

// leaseTimes are the deadlines of leases as a member keeps them: a leader should, and nobody else.
type leaseTimes struct {
	ends []lessor.End           // in the order of ids
	over map[int64]port.Instant // those that have passed, looked up only
}

// tellLeaseTimes tells what has changed in a member's mind about when leases end.
func tellLeaseTimes(r *cluster.Process) {
	t := cluster.Local[leaseTimes](r)
	before, now := t.ends, r.Seat.Host.Clock().Now()
	t.ends = r.Member.LeaseEnds()
	slices.SortFunc(t.ends, byLease)
	for _, e := range t.ends {
		left := e.At.Sub(now)
		was, known := endOf(before, e.ID)
		switch {
		case !known && r.Role == node.Leader:
			sayOfLease(r, "%s, who leads, begins to count the time of lease %x: it has %s left", r.Seat.Name, e.ID, seconds(left))
		case !known:
			sayOfLease(r, "%s, who does not lead, begins to count the time of lease %x: it has %s left", r.Seat.Name, e.ID, seconds(left))
		case was != e.At:
			sayOfLease(r, "%s gives lease %x %s from now on; it had %s left", r.Seat.Name, e.ID, seconds(left), seconds(was.Sub(now)))
		case left <= 0 && t.over[e.ID] != e.At:
			if t.over == nil {
				t.over = make(map[int64]port.Instant)
			}
			t.over[e.ID] = e.At
			sayOfLease(r, "%s (%v) finds that the time of lease %x is over", r.Seat.Name, r.Role, e.ID)
		}
	}
	for _, e := range before {
		if _, still := endOf(t.ends, e.ID); !still {
			sayOfLease(r, "%s (%v) counts the time of lease %x no more; it had %s left", r.Seat.Name, r.Role, e.ID, seconds(e.At.Sub(now)))
		}
	}
}

func sayOfLease(r *cluster.Process, format string, args ...any) {
	r.Seat.Cluster.Story.SayOf(story.OfLease, format, args...)
}

func byLease(a, b lessor.End) int { return cmp.Compare(a.ID, b.ID) }

func endOf(all []lessor.End, id int64) (port.Instant, bool) {
	at, found := slices.BinarySearchFunc(all, lessor.End{ID: id}, byLease)
	if !found {
		return 0, false
	}
	return all[at].At, true
}

// seconds writes what is left of a time; nothing, if it has passed.
func seconds(d time.Duration) string {
	if d <= 0 {
		return "nothing"
	}
	return story.Brief(d)
}
