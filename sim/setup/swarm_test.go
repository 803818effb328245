package setup_test

import (
	"testing"

	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/setup"
)

// Only where a feature is the only one of its kind does nothing else explain what it does.
func TestSetup_EachFeatureIsSometimesOffAndSometimesAlone(t *testing.T) {
	faults := fault.Rates()
	off, alone := map[string]int{}, map[string]int{}
	for seed := range uint64(5000) {
		c := setup.Draw(seed+1, faults)
		for _, features := range c.Features(faults) {
			var on []string
			for name, is := range features {
				if is {
					on = append(on, name)
				} else {
					off[name]++
				}
			}
			if len(on) == 1 {
				alone[on[0]]++
			}
		}
	}
	for kind, features := range new(setup.Setup).Features(faults) {
		for name := range features {
			if off[name] == 0 || alone[name] == 0 {
				t.Errorf("of the %s, %q is off in %d runs, and the only one in %d", kind, name, off[name], alone[name])
			}
		}
	}
}
