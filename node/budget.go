package node

import "github.com/detcd/detcd/node/port"

// budget is the duty to tell the state how much memory it may take. That changes with the limit of
// the member's container.
type budget struct {
	*core
	idle
	views *views
}

func (b *budget) tick(port.Instant) {
	if b.ports.Budget != nil {
		b.views.outside.Budget = b.ports.Budget()
		b.views.machine.SetBudget(b.views.outside.Budget)
	}
}
