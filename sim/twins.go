package sim

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/world"
)

// twins are two clients whose puts come to a member in the same turn, and so travel in one batch. One
// of them gives up at once. The other one's put must be applied once at most, whatever becomes of
// that batch.
type twins struct {
	hasty, patient *client
	puts           int
}

func (r *Run) addTwins() {
	if len(r.seats) < 2 || !r.world.Stream("twins").Permille(300) {
		return
	}
	t := &twins{hasty: r.addClient(), patient: r.addClient()}
	t.hasty.done, t.patient.done = func(bool) {}, func(bool) { t.rest() }
	t.rest()
}

func (t *twins) rest() {
	r := t.patient.run
	r.world.After(t.patient.chance.Duration(0, 2*r.setup.Think), world.Client, t.put)
}

func (t *twins) put() {
	r := t.patient.run
	if r.healed || r.full() {
		return
	}
	if t.hasty.op >= 0 || r.lull > r.now() {
		r.world.After(100*time.Millisecond, world.Client, t.put)
		return
	}
	t.patient.move()
	t.hasty.at = t.patient.at
	ask := func(c *client) *errand {
		t.puts++
		return c.ask(&pb.PutRequest{Key: []byte("a/twins"), Value: fmt.Appendf(nil, "twins %d", t.puts)}, "a")
	}
	hasty, patient := ask(t.hasty), ask(t.patient)
	r.world.After(patient.there+t.hasty.chance.Duration(0, 20*time.Millisecond), world.Client, hasty.giveUp)
	patient.travel(func() { hasty.arrive(); patient.arrive() }, func() { hasty.refuse(); patient.refuse() })
}
