package shrink

import (
	"slices"

	"github.com/detcd/detcd/sim"
	"github.com/detcd/detcd/sim/plan"
)

// Many failures need luck: a message that comes late, a certain member as the leader. A smaller
// plan may lack nothing but that. So where nothing more can go, changes are tried with other
// numbers for Setup.Chance.

// defaultChanceTrials is how many numbers are tried for a change. A plan with tinyPlanEvents at most runs in
// a moment, and is tried with maxChanceTrials.
const defaultChanceTrials, maxChanceTrials, tinyPlanEvents = 8, 48, 16

// tryExpensivePasses makes one step that needs many trials. It stops at the first that succeeds: what
// follows from that is found by cheaper means.
func (s *shrinker) tryExpensivePasses() {
	before, trials := s.plan, defaultChanceTrials
	if len(before.Events) <= tinyPlanEvents && len(partsOfKind(before, sim.Asks)) == 0 {
		trials = maxChanceTrials
	}
	for _, step := range []func(){
		s.useKeyedRandomness, // it may not have worked for the large plan
		s.dropPairs,
		func() { s.dropWithVariants(defaultChanceTrials) },
		func() { s.reduceCounts(trials) },
		func() { s.dropWithVariants(trials) },
	} {
		if step(); s.plan != before {
			return
		}
	}
}

// chanceVariants returns a plan with so many numbers for Setup.Chance, the present one first.
func (s *shrinker) chanceVariants(p *plan.Plan, trials int) []*plan.Plan {
	saved := s.plan
	defer func() { s.plan = saved }()
	plans := []*plan.Plan{p}
	for s.plan = p; s.setting("Chance") != "0" && len(plans) < trials; {
		plans = append(plans, s.withSetting("Chance", len(plans)+1))
	}
	return plans
}

// dropWithVariants drops parts, and events: one by one where they are few, else an eighth at a time.
func (s *shrinker) dropWithVariants(trials int) {
	for i := len(s.plan.With) - 1; i >= 0; i-- {
		without := s.modified(func(p *plan.Plan) { p.With = slices.Delete(p.With, i, i+1) })
		s.adoptFirstFailing(s.chanceVariants(without, trials)...)
	}
	size := 1
	if n := len(s.plan.Events); n > smallPlanEvents {
		size = n / 8
	}
	for to := len(s.plan.Events); to > 0; to -= size {
		from := max(0, to-size)
		without := s.modified(func(p *plan.Plan) { p.Events = slices.Delete(p.Events, from, to) })
		s.adoptFirstFailing(s.chanceVariants(without, trials)...)
	}
}

// dropPairs drops two events of which neither can go alone, such as a put and the deletion that
// undoes it.
func (s *shrinker) dropPairs() {
	if len(s.plan.Events) > tinyPlanEvents {
		return
	}
	var plans []*plan.Plan
	for j := range s.plan.Events {
		for i := range j {
			plans = append(plans, s.modified(func(p *plan.Plan) {
				p.Events = slices.Delete(slices.Delete(p.Events, j, j+1), i, i+1)
			}))
		}
	}
	s.adoptFirstFailing(plans...)
}
