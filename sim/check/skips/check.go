// Package skips keeps a skipped check from passing for a successful one.
//
// A check counts each verdict and each skip. A skip names an exemption, and exemptions.go is the
// only place that declares any. A batch of seeds fails if a check falls below its floor
// (floors.go), so narrowing a check to make a seed pass shows.
package skips

import (
	"github.com/detcd/detcd/sim/report/counts"
)

// Check names a check or a scenario.
type Check string

// Pass counts a verdict. A negative verdict fails the run, so it needs no count.
func (c Check) Pass(n *counts.Counts) { n.Verdicts.Add(string(c), 1) }

// SkipIf counts a skip if an exemption applies, and returns applies.
func (c Check) SkipIf(n *counts.Counts, applies bool, e Exemption) bool {
	if e.If(n, applies) {
		n.Skips.Add(string(c), 1)
	}
	return applies
}

// Add counts the results of a checker that runs once, at the end.
func (c Check) Add(n *counts.Counts, verdicts, skips uint64, e Exemption) {
	n.Verdicts.Add(string(c), verdicts)
	n.Skips.Add(string(c), skips)
	e.If(n, skips > 0)
}

// Exemption is a condition under which a check is skipped or relaxed.
type Exemption struct {
	Name string
	// Reason describes and justifies the tolerated behaviour.
	Reason string
}

// Exemptions lists all of them, in the order of their declaration.
var Exemptions []Exemption

func exemption(name, reason string) Exemption {
	e := Exemption{name, reason}
	Exemptions = append(Exemptions, e)
	return e
}

// If records that the exemption was used in this run if it applies, and returns applies.
func (e Exemption) If(n *counts.Counts, applies bool) bool {
	if applies && n.Exemptions[e.Name] == 0 {
		n.Exemptions.Add(e.Name, 1)
	}
	return applies
}
