package storage

import (
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// budget is the task that tells the state machine how much memory it may use. The budget changes
// with the memory limit of the member's container.
type budget struct {
	core.NopTask
	env    *core.Env
	ports  *Ports
	values *valueFiles
}

// Tick implements core.Task.
func (b *budget) Tick(port.Instant) {
	if b.ports.Budget != nil {
		b.values.external.Budget = b.ports.Budget()
		b.values.machine.SetBudget(b.values.external.Budget)
	}
	cacheBytes := b.env.Config().Limits.CacheBytes
	if b.ports.CacheBudget != nil {
		cacheBytes = b.ports.CacheBudget()
	}
	if total := b.values.external.Budget; total > 0 {
		cacheBytes = min(cacheBytes, total-b.values.machine.Memory()) // the state comes first
	}
	b.values.machine.TrimCache(max(cacheBytes, 0))
}
