package frontend

import (
	"testing"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/node/serve"
)

// manual is a Transport and a serve.Host without time or concurrency.
type manual struct {
	serve.Host
}

func (*manual) Now() port.Instant   { return 0 }
func (*manual) Lock()               {}
func (*manual) Unlock()             {}
func (*manual) Flush()              {}
func (*manual) Soon(t Task, _ bool) { t.Run() }

// On a slow link, a stream may get no frame for long while its connection is busy.
func TestUpload_StallsOnlyWithItsConnection(t *testing.T) {
	host := new(manual)
	budget := serve.NewBudget(serve.BudgetConfig{Host: host, Bytes: 32 << 20})
	c := NewConn(host, ConnConfig{Config: rpc.Config{Config: Windows()}, Budget: budget})
	var idle, busy rpc.Request
	(*gatherer)(c).Gather(&idle, 0, 1<<20)
	(*gatherer)(c).Gather(&busy, 100<<10, 1<<20)
	for want := range int64(2) {
		if idle.Owner.(*upload).Evict(); budget.Evicted.Load() != want {
			t.Errorf("%d uploads are evicted, want %d", budget.Evicted.Load(), want)
		}
	}
}
