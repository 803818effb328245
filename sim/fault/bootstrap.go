package fault

import (
	"slices"
	"time"

	"github.com/detcd/detcd/sim/cluster"
)

// PickLate has a minority of the members start for the first time when the others have begun, in some runs: soon after, or much later.
func PickLate(r *Injector) {
	chance := r.World.Stream("late starts")
	n := chance.Intn((len(r.Seats)+1)/2 + 1)
	if !chance.Permille(200) || !r.Setup.LateStarts {
		return
	}
	n = min(n, (len(r.Seats)-1)/2)
	first := chance.Intn(len(r.Seats))
	for i := range n {
		wait := chance.Duration(0, 3*time.Second)
		if chance.Permille(500) {
			wait = chance.Duration(3*time.Second, 60*time.Second)
		}
		s := r.Seats[(first+i)%len(r.Seats)]
		DisksOf(s).late = wait
		r.Counts.Late++
		r.Story.Highlight("%s will start %v late", s.Name, wait)
	}
}

// StartFounders has each founder start within a second, or as late as was drawn.
func StartFounders(r *Injector) {
	for _, s := range r.Seats {
		r.After(s.Stagger(time.Second)+DisksOf(s).late, func() {
			if s.Starts == 0 {
				s.Start(false)
			}
		})
	}
}

// PickInfancy gives some runs a wipe in the first leader's term. A minority knows only of the
// election. One of the others is wiped, and the rest are down for a while. The running members
// then have no acknowledged write: they must wait, and not bootstrap again.
func PickInfancy(r *Injector) {
	chance := r.World.Stream("infancy")
	if !r.Setup.Infancy || len(r.Seats) < 3 || !chance.Permille(150) {
		return
	}
	r.earlyWipe = true
	r.On.Elected.Add(func(leader *cluster.Process) {
		if r.Counts.Leaders > 1 || r.Healed {
			return
		}
		d := chance.Duration(300*ms, 3*sec)
		seats := slices.Clone(r.Seats)
		chance.Shuffle(len(seats), func(i, j int) { seats[i], seats[j] = seats[j], seats[i] })
		var majority []*cluster.Seat
		for i, s := range seats {
			if s != leader.Seat && i-len(majority) < (len(seats)-1)/2 {
				r.isolate(s, d)
			} else {
				majority = append(majority, s)
			}
		}
		r.Effects.After(d, func() {
			r.Wipe(majority[0], true)
			for _, s := range majority[1:] {
				takeDown(s, false, chance.Duration(2*sec, 12*sec))
			}
		})
	})
}
