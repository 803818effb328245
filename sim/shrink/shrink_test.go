package shrink

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/sim"
	"github.com/detcd/detcd/sim/plan"
)

// The failure needs a pause of m1 and, later, a certain put. All else goes.
func TestShrink_LeavesWhatTheFailureNeeds(t *testing.T) {
	var text strings.Builder
	text.WriteString("set Salt 0\nset Members 5\nset FaultPhase 1m40s\nset Lockers 3\nset Node.ElectionTicks 7\nwith calm\nwith lockers\n")
	for i := range 90 {
		fmt.Fprintf(&text, "%ds client who=%d at=m1 there=2ms PutRequest key:\"k%02d\" value:\"1\"\n", i, i%4, i)
		fmt.Fprintf(&text, "%d.5s pause who=m%d for=2s\n", i, i%5)
	}
	p, err := sim.ReadPlan(strings.NewReader(text.String()))
	if err != nil {
		t.Fatal(err)
	}
	runs := 0
	fails := func(p *plan.Plan) bool {
		runs++
		pause := slices.IndexFunc(p.Events, func(e plan.Event) bool { return e.What == "pause" && e.Value("who") == "m1" })
		put := slices.IndexFunc(p.Events, func(e plan.Event) bool { return e.Request != nil && strings.Contains(e.String(), "k77") })
		return pause >= 0 && put > pause && slices.Contains(p.Set, "Node.ElectionTicks 7")
	}
	small := (&shrinker{plan: p, try: func(plans []*plan.Plan) int { return slices.IndexFunc(plans, fails) },
		shouldStop: func() bool { return false }, recordRequests: func(*plan.Plan) map[string][]plan.Event { return nil }}).shrink()
	if _, err := small.Setup(); err != nil {
		t.Fatal(err)
	}
	if got := Size(small); got != "1 members, 1 requests, 1 faults" || !fails(small) {
		t.Errorf("what is left has %s:\n%s", got, small)
	}
	if len(small.Set) > 3 || small.Events[1].At-small.Events[0].At > minGap {
		t.Errorf("it is not as small as it can be:\n%s", small)
	}
	if runs > 500 {
		t.Errorf("it took %d runs", runs)
	}
}

// Workers run plans beyond the first failing one, which must not change the result.
func TestBounded_GivesOnePlanOnAnyMachine(t *testing.T) {
	text := "set FaultPhase 20s\n19s crash who=nobody\n"
	for i := range 18 {
		text += fmt.Sprintf("%ds pause who=m%d for=1s\n", i, i%3)
	}
	shrunk := func(maxRuns int, parallel bool) (string, int) {
		p, err := sim.ReadPlan(strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		runs := 0
		fails := func(p *plan.Plan) bool {
			runs++
			return strings.Contains(p.String(), "nobody") &&
				strings.Contains(p.String(), "\n7s pause")
		}
		try := func(plans []*plan.Plan) int {
			first := slices.IndexFunc(plans, fails)
			for i := first + 1; parallel && first >= 0 && i < len(plans); i++ {
				fails(plans[i])
			}
			return first
		}
		small, err := Bounded(sim.Options{Plan: p}, maxRuns, func(string) Trial { return try },
			func() bool { return false })
		if err != nil {
			t.Fatal(err)
		}
		return small.String(), runs
	}
	const maxRuns = 12
	sequential, runs := shrunk(maxRuns, false)
	parallel, _ := shrunk(maxRuns, true)
	minimal, _ := shrunk(1000, false)
	if sequential != parallel || runs > maxRuns+trialBatchSize || len(minimal) >= len(sequential) {
		t.Errorf("%d runs give\n%s\nin parallel\n%s\nand more runs\n%s",
			runs, sequential, parallel, minimal)
	}
}

// Lines with what clients have asked for take the clients' place when a failure is made small. They
// must violate no invariant by themselves, but for those of which canInline knows.
func TestPlan_PlannedClientsKeepTheRules(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	seeds := uint64(2)
	if suite.Nightly() {
		seeds = toldSeeds
	}
	for seed := uint64(1); seed <= seeds; seed++ {
		r := sim.Simulate(sim.Options{Seed: seed, RecordPlan: true})
		s := &shrinker{plan: r.RecordedPlan, shouldStop: func() bool { return false },
			recordRequests: func(p *plan.Plan) map[string][]plan.Event { return p.Spare }}
		s.try = func(plans []*plan.Plan) int {
			for _, p := range plans {
				r := sim.Simulate(sim.Options{Plan: p})
				// The requests may name a member that this run does not add.
				if r.Failure != nil && r.Failure.Invariant != plan.Invariant &&
					!slices.Contains(lockInvariants, r.Failure.Kind()) {
					t.Errorf("seed %d, with its clients told: %s: %v", seed, r.Failure.Invariant, r.Failure)
				}
			}
			return 0
		}
		s.inlineParts()
	}
}

// toldSeeds are so many that all kinds of clients are among them.
const toldSeeds = 8
