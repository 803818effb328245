package sim_test

import (
	"slices"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/sim"
	"github.com/detcd/detcd/sim/setup"
)

// A call that no client makes is not checked. Seeds are run until each call was made:
// those with users, as these have all other clients, too.
func TestSimulate_ClientsMakeEveryCall(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	const seedsMost = 500
	missing := slices.Clone(serve.Methods)
	for seed := uint64(1); seed <= seedsMost && len(missing) > 0; seed++ {
		if !setup.Draw(seed, nil).Users {
			continue
		}
		called := sim.Simulate(sim.Options{Seed: seed}).Counts.Called
		missing = slices.DeleteFunc(missing, func(m *serve.Method) bool {
			return called[m.Path] > 0
		})
	}
	for _, m := range missing {
		t.Errorf("no client of %d seeds calls %s: have one in sim/actor do so, and check its answers", seedsMost, m.Path)
	}
}
