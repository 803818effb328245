package actor

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world/prng"
)

// batchCompactor ("guessers" in plans) is a group of clients whose requests reach one member in one
// turn. All but the last put. The last compacts to the predicted revision of one of the puts. One
// Raft entry thus holds both writes and the compaction that hides them.
type batchCompactor struct {
	actors  *Actors
	rng     *prng.Source
	clients []*client.Client
	pending int // requests in flight
}

const maxBatchPuts = 4

// addBatchCompactor adds one to some runs with watchers, which it is meant to test.
func addBatchCompactor(a *Actors) {
	s := a.World.Stream("guesser")
	if a.Setup.Watchers == 0 || !s.Permille(600) {
		return
	}
	compactor := &batchCompactor{actors: a, rng: s}
	for range maxBatchPuts + 1 {
		c := a.Add()
		c.Done = func(bool) { compactor.onDone() }
		compactor.clients = append(compactor.clients, c)
	}
	compactor.scheduleNext()
}

func (b *batchCompactor) scheduleNext() {
	b.actors.Pause(b.rng.Duration(100*time.Millisecond, 8*time.Second), func() {
		if r := b.actors; r.Healed || r.Quiet || r.HistoryFull() {
			return
		}
		b.sendBatch()
	})
}

// sendBatch sends the requests. The compaction's revision is chosen on arrival, from the member's
// revision.
func (b *batchCompactor) sendBatch() {
	puts := 2 + b.rng.Intn(maxBatchPuts-1)
	member := b.actors.Replicas[b.rng.Intn(len(b.actors.Replicas))]
	var calls []*client.Call
	for _, c := range b.clients[:puts] {
		c.At = member
		put := c.Workload.Put()
		call := c.Ask(put)
		c.ApplyPlan(call, put)
		calls = append(calls, call)
	}
	last := b.clients[puts]
	last.At = member
	guess, ahead := &pb.CompactionRequest{Revision: 1}, b.rng.Between(1, int64(puts))
	calls = append(calls, last.Ask(guess))
	b.pending = len(calls)
	first := calls[0]
	first.LostThere = false // all travel with the first; responses may still be lost
	first.Deliver(func() {
		if first.To.Process == nil {
			return
		}
		v := first.To.Process.Member.AcquireView()
		guess.Revision = v.Revision() + ahead
		v.Release()
		for _, call := range calls {
			call.Arrive()
		}
	}, func() {
		for _, call := range calls {
			call.Refuse()
		}
	})
}

// onDone schedules the next batch once all requests have ended.
func (b *batchCompactor) onDone() {
	b.pending--
	if b.pending == 0 {
		b.scheduleNext()
	}
}
