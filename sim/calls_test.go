package sim_test

import (
	"slices"
	"testing"

	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/sim"
)

// A call that no client makes is held to no promise. Seeds are run until each call was made.
func TestSimulate_ClientsMakeEveryCall(t *testing.T) {
	const seedsMost = 200
	missing := slices.Clone(serve.Methods)
	for seed := uint64(1); seed <= seedsMost && len(missing) > 0; seed++ {
		called := sim.Simulate(sim.Options{Seed: seed}).Counts.Called
		missing = slices.DeleteFunc(missing, func(m *serve.Method) bool { return called[m.Path] > 0 })
	}
	for _, m := range missing {
		t.Errorf("no client of %d seeds calls %s: have one in sim/actor do so, and check its answers", seedsMost, m.Path)
	}
}
