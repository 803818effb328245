package shrink

import (
	"fmt"
	"slices"
	"strings"

	"github.com/detcd/detcd/sim"
	"github.com/detcd/detcd/sim/plan"
)

// isSmall says whether a person sees at once what the plan does.
func isSmall(p *plan.Plan) bool {
	c, err := p.Setup()
	requests, faults := countEvents(p)
	return err == nil && c.Members <= 3 && requests <= 6 && faults <= 3 && len(partsOfKind(p, sim.Asks)) == 0
}

// countEvents counts the requests of clients and the faults.
func countEvents(p *plan.Plan) (requests, faults int) {
	for _, e := range p.Events {
		if e.What == plan.ClientEvent {
			requests++
		}
	}
	return requests, len(p.Events) - requests + len(partsOfKind(p, sim.Strikes))
}

// partsOfKind names those of a kind that the plan has.
func partsOfKind(p *plan.Plan, kind sim.PartKind) (names []string) {
	for _, q := range sim.Parts {
		if q.Kind == kind && slices.Contains(p.With, q.Name) {
			names = append(names, q.Name)
		}
	}
	return names
}

// Size is how large a plan is: the members, the requests of clients and the faults that it has, and
// the parts that make further requests. The write and the read by which every run finds out that a
// member has recovered do not count.
func Size(p *plan.Plan) string {
	c, err := p.Setup()
	if err != nil {
		return err.Error()
	}
	requests, faults := countEvents(p)
	text := fmt.Sprintf("%d members, %d requests, %d faults", c.Members, requests, faults)
	if others := partsOfKind(p, sim.Asks); len(others) > 0 {
		text += ", with " + strings.Join(others, ", ")
	}
	return text
}
