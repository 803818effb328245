package fault

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
)

// infancy is what can befall a cluster in its first seconds. Just a majority takes part in the first leader's term; the others know only that there was an election. Then
// one of that majority loses its disks, and the rest of it is down for a while. Who is there then has nothing of what was acknowledged. They must not found the
// cluster anew, but wait.
type infancy struct {
	run    *Injector
	chance *prng.Source
	few    []*cluster.Seat // those who know only of the election; nil: there was none yet
	over   bool
}

// PickInfancy draws the runs that have such a beginning.
func PickInfancy(r *Injector) {
	if chance := r.World.Stream("infancy"); r.Setup.Infancy && len(r.Seats) >= 3 && chance.Permille(150) {
		r.perilous = true
		r.On.RoleChanged.Add((&infancy{run: r, chance: chance}).turns)
	}
}

// turns sees a member change its role, before what it then sends has left.
func (i *infancy) turns(leader *cluster.Process, now node.Standing) {
	if i.few != nil || now.Role != node.Leader {
		return
	}
	r := i.run
	first := i.chance.Intn(len(r.Seats))
	for n := range r.Seats {
		if s := r.Seats[(first+n)%len(r.Seats)]; s != leader.Seat && len(i.few) < (len(r.Seats)-1)/2 {
			i.few = append(i.few, s)
			s.Isolate(true)
			r.Story.Highlight("%s is partitioned from the first leader", s.Name)
		}
	}
	r.After(i.chance.Duration(300*time.Millisecond, 3*time.Second), i.strike)
}

// strike takes everyone away who has what was acknowledged.
func (i *infancy) strike() {
	r := i.run
	defer i.end()
	var rest []*cluster.Seat
	for _, s := range r.Seats {
		if s.Process == nil || s.Host.Paused() || r.Healed {
			return // something else has happened
		}
		if !slices.Contains(i.few, s) {
			rest = append(rest, s)
		}
	}
	lost := i.chance.Intn(len(rest))
	untouched := 1 // the one whose disks are lost
	for _, s := range r.Seats {
		if s != rest[lost] && s.Process.Term <= firstTerm {
			untouched++
		}
	}
	// Before format 13, a majority that has not heard of the election may bootstrap again.
	if untouched > (len(r.Seats)-1)/2 && !r.hasDiskIDs() {
		return
	}
	away := i.chance.Duration(2*time.Second, 12*time.Second)
	for n, s := range rest {
		if n == lost {
			r.Empty(s, true)
			continue
		}
		r.Story.Highlight("%s is down for %v", s.Name, away)
		s.Crash(false)
		s.StartAfter(away)
	}
}

// firstTerm is the term of the entries that found a cluster.
const firstTerm = 1

// end connects all members again.
func (i *infancy) end() {
	if i.over {
		return
	}
	i.over = true
	for _, s := range i.few {
		s.Isolate(false)
	}
}
