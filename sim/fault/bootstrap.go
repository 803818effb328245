package fault

import (
	"slices"
	"time"

	"github.com/detcd/detcd/sim/cluster"
)

// PickLate delays the first start of a minority of the members in some runs. The others must
// wait, so the delay is short enough to leave time for other faults.
func PickLate(in *Injector) {
	rng := in.World.Stream("late starts")
	n := rng.Intn((len(in.Replicas)+1)/2 + 1)
	if !rng.Permille(200) || !in.Setup.LateStarts {
		return
	}
	n = min(n, (len(in.Replicas)-1)/2)
	first := rng.Intn(len(in.Replicas))
	for i := range n {
		wait := rng.Duration(0, 3*time.Second)
		if rng.Permille(500) {
			wait = rng.Duration(3*time.Second, 8*time.Second)
		}
		s := in.Replicas[(first+i)%len(in.Replicas)]
		DisksOf(s).startDelay = wait
		in.Counts.Late++
		in.Story.Highlight("%s will start %v late", s.Name, wait)
	}
}

// StartInitialMembers starts each initial member within a second, plus the delay from PickLate.
func StartInitialMembers(in *Injector) {
	for _, s := range in.Replicas {
		in.After(s.Stagger(time.Second)+DisksOf(s).startDelay, func() {
			if s.Starts == 0 {
				s.Start(false)
			}
		})
	}
}

// PickEarlyWipe adds a wipe during the first leader's term to some runs. A minority is isolated
// after the election. One of the others is wiped, and the rest are down for a while. The running
// members then have no acknowledged write: they must wait, and not bootstrap again.
func PickEarlyWipe(in *Injector) {
	rng := in.World.Stream("infancy")
	if !in.Setup.EarlyFaults || len(in.Replicas) < 3 || !rng.Permille(150) {
		return
	}
	in.earlyWipe = true
	in.On.Elected.Add(func(leader *cluster.Process) {
		if in.Counts.Leaders > 1 || in.Healed {
			return
		}
		d := rng.Duration(300*ms, 3*sec)
		replicas := slices.Clone(in.Replicas)
		rng.Shuffle(len(replicas), func(i, j int) { replicas[i], replicas[j] = replicas[j], replicas[i] })
		var majority []*cluster.Replica
		for i, s := range replicas {
			if s != leader.Replica && i-len(majority) < (len(replicas)-1)/2 {
				in.isolate(s, d)
			} else {
				majority = append(majority, s)
			}
		}
		in.Effects.After(d, func() {
			in.drawWipe(majority[0], true)
			for _, s := range majority[1:] {
				takeDown(s, false, rng.Duration(2*sec, 12*sec))
			}
		})
	})
}
