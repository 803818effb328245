package storage

import (
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// budget is the duty to tell the state how much memory it may take. That changes with the limit of
// the member's container.
type budget struct {
	env   *core.Env
	ports *Ports
	core.NopTask
	values *valueFiles
}

func (b *budget) Tick(port.Instant) {
	if b.ports.Budget != nil {
		b.values.outside.Budget = b.ports.Budget()
		b.values.machine.SetBudget(b.values.outside.Budget)
	}
}
