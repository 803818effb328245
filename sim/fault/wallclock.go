package fault

import (
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
)

// Wall clocks are wrong from the start, and jump in both directions. Most stay wrong when the
// faults end: only timestamps, and retention and restores by time, may depend on them.

// clockErrors are the magnitudes by which a wall clock is off: right, as after a missed leap
// second, without NTP, in the wrong time zone, and after a dead battery.
var clockErrors = []time.Duration{
	0, 2 * time.Second, 2 * time.Minute, 12 * time.Hour, 10 * 365 * 24 * time.Hour,
}

func newWrongClocks(r *Injector) actions {
	chance := r.World.Stream("first clock errors")
	skew := func(s *cluster.Seat) { s.SetClockError(drawClockError(chance)) }
	for _, s := range r.Seats {
		skew(s)
	}
	r.On.Seated.Add(skew)
	return standing(r, stepsClock)
}

func drawClockError(chance *prng.Source) time.Duration {
	most := clockErrors[chance.Intn(len(clockErrors))]
	return chance.Duration(0, 2*most) - most
}

// stepsClock steps a member's wall clock, often the leader's.
func stepsClock(r *Injector, f *strike) bool {
	s := f.victim("who")
	offset := choose(&f.choices, "error", drawClockError(f.source), 0, time.ParseDuration)
	if s == nil {
		return false
	}
	r.Story.Highlight("%s's wall clock is set %v off", s.Name, offset.Round(time.Millisecond))
	s.SetClockError(offset)
	return true
}
