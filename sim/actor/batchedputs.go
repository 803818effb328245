package actor

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
)

// batchedPutPair ("twins" in plans) is two clients whose puts reach a member in one turn, and so
// share a batch. One cancels at once. The other's put must be applied at most once, whatever
// happens to the batch.
type batchedPutPair struct {
	impatient, patient *client.Client
	puts               int
}

func addBatchedPutPair(a *Actors) {
	if len(a.Replicas) < 2 || !a.World.Stream("twins").Permille(300) {
		return
	}
	pair := &batchedPutPair{impatient: a.Add(), patient: a.Add()}
	pair.impatient.Done, pair.patient.Done = func(bool) {}, func(bool) { pair.scheduleNext() }
	pair.scheduleNext()
}

func (p *batchedPutPair) scheduleNext() {
	r := p.patient.Run
	r.World.After(p.patient.Rand.Duration(0, 2*r.Setup.Think), world.Client, p.put)
}

func (p *batchedPutPair) put() {
	r := p.patient.Run
	if r.Healed || r.HistoryFull() {
		return
	}
	if p.impatient.Op >= 0 || r.QuietUntil > r.Now() {
		r.World.After(100*time.Millisecond, world.Client, p.put)
		return
	}
	p.patient.SwitchEndpoint()
	p.impatient.At = p.patient.At
	prepare := func(c *client.Client) *client.Call {
		p.puts++
		return c.Ask(&pb.PutRequest{Key: []byte("a/twins"), Value: fmt.Appendf(nil, "twins %d", p.puts)})
	}
	impatient, patient := prepare(p.impatient), prepare(p.patient)
	r.World.After(patient.There+p.impatient.Rand.Duration(0, 20*time.Millisecond), world.Client, impatient.Cancel)
	patient.Deliver(func() { impatient.Arrive(); patient.Arrive() }, func() { impatient.Refuse(); patient.Refuse() })
}
