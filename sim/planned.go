package sim

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/setup"
)

// planSetup returns the setup of a plan, with a fault phase that includes its last event.
func planSetup(p *plan.Plan) (setup.Setup, error) {
	s, err := p.Setup()
	if s.Faults[plan.TypeEvent] != 0 {
		return s, errors.New("this is a playground plan: pass its address to detcd-playground replay")
	}
	// Requests may also be meant for a later part, such as the steady state.
	hasLaterParts := slices.ContainsFunc(Parts, func(part Part) bool {
		return part.Later && p.Has(part.Name)
	})
	given := s.FaultPhase
	for _, e := range p.Events {
		forLater := e.What == plan.ClientEvent && hasLaterParts && given > 0
		if e.At != plan.Never && !forLater && (e.At > given || given == 0) {
			s.FaultPhase = max(s.FaultPhase, e.At+e.Time("for", 0)+time.Second)
		}
	}
	return s, err
}

// auditPlan fails a run whose plan has a mistake. A violated invariant takes precedence, so the
// shrinker may drop a member or a word that other lines depend on.
func (r *run) auditPlan(result *Result) {
	found := r.Clients.Audit.Finish(len(r.Replicas))
	result.FollowedPlan = found.Followed
	switch {
	case r.Failure != nil:
	case len(found.Errors) > 0:
		r.Checking = true
		r.Failf(plan.Invariant, "%s", strings.Join(found.Errors, "\n"))
	default:
		result.Warnings = found.Warnings
	}
}
