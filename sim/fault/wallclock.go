package fault

import (
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world/prng"
)

// Wall clocks are wrong from the start, and jump in both directions. Most stay wrong when the
// faults end: only timestamps, and retention and restores by time, may depend on them.

// clockErrors are the magnitudes of a wall clock's error: none, a missed leap second, no NTP, the
// wrong time zone, and a dead battery.
var clockErrors = []time.Duration{
	0, 2 * time.Second, 2 * time.Minute, 12 * time.Hour, 10 * 365 * 24 * time.Hour,
}

func newWrongClocks(in *Injector) actions {
	rng := in.World.Stream("first clock errors")
	skew := func(s *cluster.Replica) { s.SetClockError(drawClockError(rng)) }
	for _, s := range in.Replicas {
		skew(s)
	}
	in.On.ReplicaAdded.Add(skew)
	return persistent(in, injectClockStep)
}

func drawClockError(rng *prng.Source) time.Duration {
	limit := clockErrors[rng.Intn(len(clockErrors))]
	return rng.Duration(0, 2*limit) - limit
}

// injectClockStep steps a member's wall clock, often the leader's.
func injectClockStep(in *Injector, f *injection) bool {
	s := f.runningMember("who")
	offset := choose(&f.choices, "error", drawClockError(f.rng), 0, time.ParseDuration)
	if s == nil {
		return false
	}
	in.Story.Highlight("%s's wall clock is set %v off", s.Name, offset.Round(time.Millisecond))
	s.SetClockError(offset)
	return true
}
