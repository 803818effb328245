package shrink

import (
	"slices"

	"github.com/detcd/detcd/sim"
	"github.com/detcd/detcd/sim/plan"
)

// Many failures depend on chance, such as a late message or a particular leader. A smaller plan may
// pass for that reason alone. So once nothing else can be removed, changes are retried with other
// values of Setup.Salt, the salt of the run's random draws.

// defaultSaltTrials is the number of Salt values tried for a change. A plan of at most
// tinyPlanEvents runs quickly, and gets maxSaltTrials.
const defaultSaltTrials, maxSaltTrials, tinyPlanEvents = 8, 48, 16

// tryExpensivePasses runs the passes that need many trials. It stops after the first that succeeds,
// so that the cheaper passes can continue.
func (s *shrinker) tryExpensivePasses() {
	before, trials := s.plan, defaultSaltTrials
	if len(before.Events) <= tinyPlanEvents && len(partsOfKind(before, sim.RequestPart)) == 0 {
		trials = maxSaltTrials
	}
	for _, step := range []func(){
		s.useKeyedRandomness, // it may have failed for the larger plan
		s.dropPairs,
		func() { s.dropWithVariants(defaultSaltTrials) },
		func() { s.reduceCounts(trials) },
		func() { s.dropWithVariants(trials) },
	} {
		step()
		if s.plan != before {
			return
		}
	}
}

// saltVariants returns p and copies with other values of Setup.Salt, trials plans in all. If
// Salt is 0, it returns only p.
func (s *shrinker) saltVariants(p *plan.Plan, trials int) []*plan.Plan {
	saved := s.plan
	defer func() { s.plan = saved }()
	plans := []*plan.Plan{p}
	s.plan = p
	for s.setting("Salt") != "0" && len(plans) < trials {
		plans = append(plans, s.withSetting("Salt", len(plans)+1))
	}
	return plans
}

// dropWithVariants drops parts and events, trying several Salt values. A large plan drops an
// eighth of its events at a time.
func (s *shrinker) dropWithVariants(trials int) {
	for i := len(s.plan.With) - 1; i >= 0; i-- {
		without := s.modified(func(p *plan.Plan) { p.With = slices.Delete(p.With, i, i+1) })
		s.adoptFirstFailing(s.saltVariants(without, trials)...)
	}
	size := 1
	if n := len(s.plan.Events); n > smallPlanEvents {
		size = n / 8
	}
	for to := len(s.plan.Events); to > 0; to -= size {
		from := max(0, to-size)
		without := s.modified(func(p *plan.Plan) { p.Events = slices.Delete(p.Events, from, to) })
		s.adoptFirstFailing(s.saltVariants(without, trials)...)
	}
}

// dropPairs drops two events that can only be removed together, such as a put and its deletion.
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
