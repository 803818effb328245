package actor

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// readAfterWrite ("echoes" in plans) reads a key that another client puts, at a different member.
// One client reads during the put, and one right after its acknowledgement. That exposes a read
// that is served too early, or that reuses the previous read's index.
type readAfterWrite struct {
	actors *Actors
	rng    *prng.Source
	early  *client.Client
	late   *client.Client
	putOp  int              // history index of the put; -1: none
	member *cluster.Replica // the member that they read from
}

func addReadAfterWrite(a *Actors) {
	if !a.Setup.ReadAfterWrite {
		return
	}
	readers := &readAfterWrite{actors: a, rng: a.World.Stream("echoes"), early: a.Add(), late: a.Add(), putOp: -1}
	readers.early.Done, readers.late.Done = func(bool) {}, func(bool) {}
	a.OnPut = readers.onPut
	a.OnAnswer = readers.onAnswer
}

// onPut is called when a client has sent a put.
func (w *readAfterWrite) onPut(c *client.Client, op int, put *pb.PutRequest) {
	if w.actors.Healed || w.early.Op >= 0 || w.late.Op >= 0 || !w.rng.Permille(400) {
		return
	}
	w.putOp, w.member = op, w.actors.Replicas[w.rng.Intn(len(w.actors.Replicas))]
	if w.member == c.At {
		w.putOp = -1
		return
	}
	w.actors.World.After(w.rng.Duration(0, 4*w.actors.Setup.Fair.MaxDelay+2*time.Millisecond), world.Client, func() { w.read(w.early, put, op) })
}

// onAnswer is called when a request has succeeded.
func (w *readAfterWrite) onAnswer(op int) {
	if w.putOp != op {
		return
	}
	if put, ok := w.actors.History[op].Request.(*pb.PutRequest); ok {
		w.read(w.late, put, op)
	}
	w.putOp = -1
}

func (w *readAfterWrite) read(c *client.Client, put *pb.PutRequest, op int) {
	if r := w.actors; c.Op < 0 && !r.Quiet && !r.HistoryFull() {
		c.At = w.member
		c.Send(&pb.RangeRequest{Key: put.GetKey()})
	}
}
