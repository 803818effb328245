package frontend

import (
	"testing"
	"time"

	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/port"
)

// manual is a Transport and a serve.Host without time or concurrency.
type manual struct {
	serve.Host
}

func (*manual) Now() port.Instant       { return 1 }
func (*manual) Lock()                   {}
func (*manual) Unlock()                 {}
func (*manual) Flush()                  {}
func (*manual) Schedule(t Task, _ bool) { t.Run() }

func (*manual) NewProgressMeter() func(int64) int64 { return nil }

func (*manual) After(time.Duration, func()) (stop func()) { return func() {} }

// On a slow link, a stream may get no frame for long while its connection is busy.
func TestUpload_StallsOnlyWithItsConnection(t *testing.T) {
	host := new(manual)
	budget := serve.NewBudget(serve.BudgetConfig{Host: host, Bytes: 32 << 20})
	c := NewConn(host, Config{Config: Windows(), Budget: budget})
	idle, busy := Request{Method: methods[one]}, Request{Method: methods[one]}
	c.reserveUpload(&idle, 0, 1<<20)
	c.reserveUpload(&busy, 100<<10, 1<<20)
	for want := range int64(2) {
		if idle.upload.Evict(); budget.Evicted.Load() != want {
			t.Errorf("%d uploads are evicted, want %d", budget.Evicted.Load(), want)
		}
	}
}

// An import makes no progress. Neighbours at its address, as behind NAT, do not wait for it, and
// all of them together leave space for another address.
func TestUpload_AnImportDoesNotBlockOtherConnections(t *testing.T) {
	host := new(manual)
	budget := serve.NewBudget(serve.BudgetConfig{Host: host, Bytes: 128 << 20})
	var conns []*Conn
	upload := func(client string, requests int) (granted int) {
		config := Config{Config: Windows(), Budget: budget, Client: client}
		c := NewConn(host, config)
		conns = append(conns, c)
		for range requests {
			reserved, refusal := c.reserveUpload(&Request{Method: methods[one]}, 0, 1<<20)
			if refusal != nil {
				t.Fatal(refusal)
			}
			if reserved {
				granted++
			}
		}
		return granted
	}
	upload("nat", 100)
	if granted := upload("nat", 2); granted != 2 {
		t.Errorf("%d of a neighbour's two uploads have begun", granted)
	}
	for range 30 {
		upload("nat", 3)
	}
	if upload("other", 1) != 1 {
		t.Error("another address waits")
	}
	for _, c := range conns {
		c.Close()
	}
	if used, _ := budget.Usage(serve.Writes); used != 0 {
		t.Errorf("%d bytes are held", used)
	}
}
