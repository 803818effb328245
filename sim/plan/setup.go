package plan

import (
	"math"
	"slices"

	"github.com/detcd/detcd/sim/setup"
)

// Setup returns the setup that the plan describes.
func (p *Plan) Setup() (setup.Setup, error) {
	c := setup.Plain()
	if err := c.Set(p.Set); err != nil {
		return c, err
	}
	for _, e := range p.Events {
		if e.What == ClientEvent {
			c.Clients = max(c.Clients, e.Client()+1)
		} else {
			c.Faults[e.What] = math.MaxInt64 // enabled, but only the plan injects it
		}
	}
	err := c.FitFlood()
	return c, err
}

// Has reports whether the plan enables the named sim.Part. A nil plan enables all.
func (p *Plan) Has(part string) bool { return p == nil || slices.Contains(p.With, part) }
