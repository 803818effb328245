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

func addBatchedPutPair(r *Actors) {
	if len(r.Seats) < 2 || !r.World.Stream("twins").Permille(300) {
		return
	}
	t := &batchedPutPair{impatient: r.Add(), patient: r.Add()}
	t.impatient.Done, t.patient.Done = func(bool) {}, func(bool) { t.scheduleNext() }
	t.scheduleNext()
}

func (t *batchedPutPair) scheduleNext() {
	r := t.patient.Run
	r.World.After(t.patient.Chance.Duration(0, 2*r.Setup.Think), world.Client, t.put)
}

func (t *batchedPutPair) put() {
	r := t.patient.Run
	if r.Healed || r.HistoryFull() {
		return
	}
	if t.impatient.Op >= 0 || r.QuietUntil > r.Now() {
		r.World.After(100*time.Millisecond, world.Client, t.put)
		return
	}
	t.patient.Move()
	t.impatient.At = t.patient.At
	prepare := func(c *client.Client) *client.Call {
		t.puts++
		return c.Ask(&pb.PutRequest{Key: []byte("a/twins"), Value: fmt.Appendf(nil, "twins %d", t.puts)}, "a")
	}
	impatient, patient := prepare(t.impatient), prepare(t.patient)
	r.World.After(patient.There+t.impatient.Chance.Duration(0, 20*time.Millisecond), world.Client, impatient.GiveUp)
	patient.Travel(func() { impatient.Arrive(); patient.Arrive() }, func() { impatient.Refuse(); patient.Refuse() })
}
