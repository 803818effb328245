package shrink

import (
	"slices"

	"github.com/detcd/detcd/sim"
	"github.com/detcd/detcd/sim/plan"
)

// Many failures need luck: a message that comes late, a certain member as the leader. A smaller
// plan may lack nothing but that. So where nothing more can go, changes are tried with other
// numbers for Setup.Chance.

// lucksTried is how many numbers are tried for a change. A plan with handfulEvents at most runs in
// a moment, and is tried with lucksMost.
const lucksTried, lucksMost, handfulEvents = 8, 48, 16

// tryHarder makes one step that needs many trials. It stops at the first that succeeds: what
// follows from that is found by cheaper means.
func (s *shrinker) tryHarder() {
	was, lucks := s.plan, lucksTried
	if len(was.Events) <= handfulEvents && len(parts(was, sim.Asks)) == 0 {
		lucks = lucksMost
	}
	for _, step := range []func(){
		s.settle, // it may not have worked for the large plan
		s.dropPairs,
		func() { s.dropWithLuck(lucksTried) },
		func() { s.fewer(lucks) },
		func() { s.dropWithLuck(lucks) },
	} {
		if step(); s.plan != was {
			return
		}
	}
}

// luck returns a plan with so many numbers for Setup.Chance, the present one first.
func (s *shrinker) luck(p *plan.Plan, lucks int) []*plan.Plan {
	now := s.plan
	defer func() { s.plan = now }()
	plans := []*plan.Plan{p}
	for s.plan = p; s.value("Chance") != "0" && len(plans) < lucks; {
		plans = append(plans, s.with("Chance", len(plans)+1))
	}
	return plans
}

// dropWithLuck drops parts, and events: one by one where they are few, else an eighth at a time.
func (s *shrinker) dropWithLuck(lucks int) {
	for i := len(s.plan.With) - 1; i >= 0; i-- {
		without := s.change(func(p *plan.Plan) { p.With = slices.Delete(p.With, i, i+1) })
		s.take(s.luck(without, lucks)...)
	}
	size := 1
	if n := len(s.plan.Events); n > fewEvents {
		size = n / 8
	}
	for to := len(s.plan.Events); to > 0; to -= size {
		from := max(0, to-size)
		without := s.change(func(p *plan.Plan) { p.Events = slices.Delete(p.Events, from, to) })
		s.take(s.luck(without, lucks)...)
	}
}

// dropPairs drops two events of which neither can go alone, such as a put and the deletion that
// undoes it.
func (s *shrinker) dropPairs() {
	if len(s.plan.Events) > handfulEvents {
		return
	}
	var plans []*plan.Plan
	for j := range s.plan.Events {
		for i := range j {
			plans = append(plans, s.change(func(p *plan.Plan) {
				p.Events = slices.Delete(slices.Delete(p.Events, j, j+1), i, i+1)
			}))
		}
	}
	s.take(plans...)
}
