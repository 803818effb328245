package setup

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/sim/world/prng"
)

// pickThresholds lowers some or all of the core's thresholds in over half of the runs.
func (se *Setup) pickThresholds() {
	rng := prng.New(se.Seed, "thresholds")
	scaler := &limitScaler{seed: se.Seed,
		scaleRate: []int{0, 100, 400, 1000}[rng.Weighted([]int{8, 4, 5, 3})]}
	var drawn []string
	for _, t := range mark.Thresholds() {
		value := 0
		scale(scaler, t.Name, &value, t.Min, t.Production)
		if value != 0 {
			drawn = append(drawn, fmt.Sprintf("%s=%d", t.Name, value))
		}
	}
	slices.Sort(drawn)
	se.Thresholds = strings.Join(drawn, " ")
}

// ApplyThresholds gives the thresholds of this process their values for a run. The caller must
// call restore, after an error too.
func (se *Setup) ApplyThresholds() (restore func(), err error) {
	var undo []func()
	restore = func() {
		for _, f := range slices.Backward(undo) {
			f()
		}
	}
	all := mark.Thresholds()
	for _, assignment := range strings.Fields(se.Thresholds) {
		name, text, _ := strings.Cut(assignment, "=")
		i := slices.IndexFunc(all, func(t *mark.Threshold) bool { return t.Name == name })
		if i < 0 {
			return restore, fmt.Errorf("no threshold is named %q; remove it from the plan", name)
		}
		value, err := strconv.Atoi(text)
		if err != nil || value < all[i].Min {
			return restore, fmt.Errorf("the threshold %s needs a number of at least %d, not %q",
				name, all[i].Min, text)
		}
		undo = append(undo, all[i].Set(value))
	}
	return restore, nil
}
