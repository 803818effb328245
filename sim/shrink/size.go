package shrink

import (
	"fmt"
	"slices"
	"strings"

	"github.com/detcd/detcd/sim"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/setup"
)

// isSmall reports whether a plan can be understood at a glance.
func isSmall(p *plan.Plan) bool {
	c, err := p.Setup()
	requests, faults := countEvents(p)
	return err == nil && c.Members <= 3 && requests <= 6 && faults <= 3 && len(partsOfKind(p, sim.RequestPart)) == 0
}

// countEvents counts a plan's client requests and faults.
func countEvents(p *plan.Plan) (requests, faults int) {
	for _, e := range p.Events {
		if e.What == plan.ClientEvent {
			requests++
		}
	}
	return requests, len(p.Events) - requests + len(partsOfKind(p, sim.FaultPart))
}

// partsOfKind returns the names of the plan's parts of a kind.
func partsOfKind(p *plan.Plan, kind sim.PartKind) (names []string) {
	for _, part := range sim.Parts {
		if part.Kind == kind && slices.Contains(p.With, part.Name) {
			names = append(names, part.Name)
		}
	}
	return names
}

// Size describes a plan's size: its members, requests and faults, and the parts that generate more
// requests. The write and read with which every run checks a member's recovery are not counted.
func Size(p *plan.Plan) string {
	c, err := p.Setup()
	if err != nil {
		return err.Error()
	}
	requests, faults := countEvents(p)
	text := fmt.Sprintf("%d members, %d requests, %d faults", c.Members, requests, faults)
	var others []string
	for _, name := range partsOfKind(p, sim.RequestPart) {
		if name != "load" {
			others = append(others, skips.Term(name))
		}
	}
	if c.Load.Rate > 0 && (p.Has("load") || c.Kind == setup.KindLiveness) {
		others = append(others, fmt.Sprintf("a load of %d writes per second", c.Load.Rate))
	}
	if c.Kind == setup.KindLiveness {
		others = append(others, "the faults and clients of the liveness check")
	}
	if len(others) > 0 {
		text += ", with " + strings.Join(others, ", ")
	}
	return text
}
