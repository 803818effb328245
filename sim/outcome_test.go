package sim_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/sim"
	"github.com/detcd/detcd/sim/check/skips"
)

// A plan's damage is injected in full, and only the documented loss is excused.
func TestDamage_ChoosesTheOutcome(t *testing.T) {
	const write = "3s client who=0 at=m0 PutRequest key:\"a\" value:\"1\"\n"
	const wipeOne = write + "5s wipe who=0 alone\n"
	const wipeTwo = wipeOne + "5s wipe who=1 alone\n"
	for name, c := range map[string]struct {
		plan  string
		wipes uint64
		want  []skips.Exemption
	}{
		"a minority": {wipeOne, 1, nil},
		"a majority": {wipeTwo, 2, []skips.Exemption{skips.LostCluster}},
		"all": {wipeTwo + "5s wipe who=2 alone\n", 3,
			[]skips.Exemption{skips.LostCluster, skips.AllDisksLost}},
	} {
		t.Run(name, func(t *testing.T) {
			p, err := sim.ReadPlan(strings.NewReader(c.plan))
			if err != nil {
				t.Fatal(err)
			}
			r := sim.Simulate(sim.Options{Plan: p})
			if r.Failure != nil || r.Counts.Wiped != c.wipes {
				t.Fatalf("%d wipes, want %d; failure: %v", r.Counts.Wiped, c.wipes, r.Failure)
			}
			for _, e := range []skips.Exemption{skips.Unsurvivable, skips.LostCluster,
				skips.AllDisksLost, skips.RequestedLoss} {
				if got := r.Counts.Exemptions[e.Name] > 0; got != slices.Contains(c.want, e) {
					t.Errorf("the exemption %q applies: %t", e.Name, got)
				}
			}
		})
	}
}
