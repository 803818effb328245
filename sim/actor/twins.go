package actor

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
)

// twins are two clients whose puts come to a member in the same turn, and so travel in one batch. One
// of them gives up at once. The other one's put must be applied once at most, whatever becomes of
// that batch.
type twins struct {
	hasty, patient *client.Client
	puts           int
}

func addTwins(r *Actors) {
	if len(r.Seats) < 2 || !r.World.Stream("twins").Permille(300) {
		return
	}
	t := &twins{hasty: r.Add(), patient: r.Add()}
	t.hasty.Done, t.patient.Done = func(bool) {}, func(bool) { t.rest() }
	t.rest()
}

func (t *twins) rest() {
	r := t.patient.Run
	r.World.After(t.patient.Chance.Duration(0, 2*r.Setup.Think), world.Client, t.put)
}

func (t *twins) put() {
	r := t.patient.Run
	if r.Healed || r.HistoryFull() {
		return
	}
	if t.hasty.Op >= 0 || r.QuietUntil > r.Now() {
		r.World.After(100*time.Millisecond, world.Client, t.put)
		return
	}
	t.patient.Move()
	t.hasty.At = t.patient.At
	ask := func(c *client.Client) *client.Call {
		t.puts++
		return c.Ask(&pb.PutRequest{Key: []byte("a/twins"), Value: fmt.Appendf(nil, "twins %d", t.puts)}, "a")
	}
	hasty, patient := ask(t.hasty), ask(t.patient)
	r.World.After(patient.There+t.hasty.Chance.Duration(0, 20*time.Millisecond), world.Client, hasty.GiveUp)
	patient.Travel(func() { hasty.Arrive(); patient.Arrive() }, func() { hasty.Refuse(); patient.Refuse() })
}
