package fault

import (
	"slices"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/sim/cluster"
)

// From format 13 on, any number of members may lose their disks: none of them comes back under its
// id, and none is repaired without a quorum. The cluster waits until its operator has put enough
// disks back. scenario/secondhistory.go covers wiped members that bootstrap again.

var markQuorumWiped = mark.New("a majority of the voters is wiped, and must not bootstrap")

// wipeQuorum wipes all voters but one, or as many of them as it can. The survivor is away for a
// while, at once or after it has refused some of them.
func wipeQuorum(r *Injector, c *choices, survivor *cluster.Seat, power bool) bool {
	after := c.time("survivor leaves", 0, 8*time.Second)
	away := c.time("survivor away", time.Second, 10*time.Second)
	isolated := c.yes("isolated", 500)
	if !DisksOf(survivor).initialized || survivor.PutBack != nil {
		return false
	}
	victims := slices.DeleteFunc(r.Voters(), func(s *cluster.Seat) bool {
		return s == survivor || !canBeWiped(s)
	})
	markQuorumWiped.HitIf(len(victims) > len(r.Voters())/2)
	r.quorumWiped = true
	for _, s := range victims {
		r.Empty(s, power)
	}
	r.After(after, func() {
		switch {
		case r.Healed:
		case isolated:
			r.Story.Highlight("%s is isolated for %v", survivor.Name, away)
			survivor.Isolate(true)
			r.After(away, func() { survivor.Isolate(false) })
		case survivor.Process != nil:
			r.Story.Highlight("%s is down for %v", survivor.Name, away)
			survivor.Crash(power)
			survivor.StartAfter(away)
		}
	})
	return len(victims) > 0
}

// wipesCostQuorum reports whether the voters that have their disks are no majority. An old copy
// that has not caught up does not count: a wiped disk may have the last copy of what it forgot.
func (r *Injector) wipesCostQuorum() bool {
	intact := slices.DeleteFunc(r.Voters(), func(s *cluster.Seat) bool {
		return s.PutBack != nil || s.Behind > 0
	})
	return len(intact) <= len(r.Voters())/2
}

// restoreQuorum puts wiped disks back when the faults end. The operator cannot wait for a refusal:
// a lagging survivor may not know the wiped members, and then they wait for a leader.
func restoreQuorum(r *Injector) {
	// Before format 13 an added voter counts at once, though only a leader can admit it.
	unborn := func(s *cluster.Seat) bool {
		return s.Joins != nil && !s.Learner && !s.Pending && !s.Removed && !DisksOf(s).initialized
	}
	lost := r.wipesCostQuorum()
	if !r.quorumWiped && !lost && !slices.ContainsFunc(r.Seats, unborn) {
		return
	}
	for _, s := range r.Seats {
		d := DisksOf(s)
		if s.PutBack != nil && d.Known && (d.mess == nil || lost) && !s.Removed {
			s.Crash(false)
			PutDisksBack(s)
		}
	}
}
