package plan

import (
	"math"
	"slices"

	"github.com/detcd/detcd/sim/setup"
)

// Setup makes the set-up that a plan tells.
func (p *Plan) Setup() (setup.Setup, error) {
	c := setup.Plain()
	if err := c.Set(p.Set); err != nil {
		return c, err
	}
	for _, e := range p.Events {
		if e.What == ClientEvent {
			c.Clients = max(c.Clients, e.Client()+1)
		} else {
			c.Faults[e.What] = math.MaxInt64 // the run has it, and its plan says when
		}
	}
	err := c.FitFlood()
	return c, err
}

// Has says whether a run has a part. Without a plan it has all.
func (p *Plan) Has(part string) bool { return p == nil || slices.Contains(p.With, part) }
