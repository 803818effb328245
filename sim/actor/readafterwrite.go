package actor

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// readAfterWrite ("echoes" in plans) reads a key that another client puts, at a different member.
// One client reads during the put, and one right after its acknowledgement. That exposes a read
// that is served too early, or that reuses the previous read's index.
type readAfterWrite struct {
	actors *Actors
	rng    *prng.Source
	early  *client.Client
	late   *client.Client
	putOp  int           // history index of the put; -1: none
	member *cluster.Seat // the member that they read from
}

func addReadAfterWrite(r *Actors) {
	if !r.Setup.Echoes {
		return
	}
	e := &readAfterWrite{actors: r, rng: r.World.Stream("echoes"), early: r.Add(), late: r.Add(), putOp: -1}
	e.early.Done, e.late.Done = func(bool) {}, func(bool) {}
	r.OnPut = e.onPut
	r.OnAnswer = e.onAnswer
}

// onPut is called when a client has sent a put.
func (e *readAfterWrite) onPut(c *client.Client, op int, put *pb.PutRequest) {
	if e.actors.Healed || e.early.Op >= 0 || e.late.Op >= 0 || !e.rng.Permille(400) {
		return
	}
	e.putOp, e.member = op, e.actors.Seats[e.rng.Intn(len(e.actors.Seats))]
	if e.member == c.At {
		e.putOp = -1
		return
	}
	e.actors.World.After(e.rng.Duration(0, 4*e.actors.Setup.Fair.DelayMost+2*time.Millisecond), world.Client, func() { e.read(e.early, put, op) })
}

// onAnswer is called when a request has succeeded.
func (e *readAfterWrite) onAnswer(op int) {
	if e.putOp != op {
		return
	}
	if put, ok := e.actors.History[op].Request.(*pb.PutRequest); ok {
		e.read(e.late, put, op)
	}
	e.putOp = -1
}

func (e *readAfterWrite) read(c *client.Client, put *pb.PutRequest, op int) {
	if r := e.actors; c.Op < 0 && !r.Quiet && !r.HistoryFull() {
		c.At = e.member
		c.Send(&pb.RangeRequest{Key: put.GetKey()}, r.Groups[op])
	}
}
