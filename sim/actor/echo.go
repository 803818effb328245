package actor

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// echoes are two clients that read a key which another client writes, at a member that the other one has not asked: one reads while the write is under way, the other as
// soon as it is acknowledged. So a read that is answered too early shows, and one that is answered with what was found out for the read before it.
type echoes struct {
	run    *Actors
	chance *prng.Source
	early  *client.Client
	late   *client.Client
	write  int           // the write that they follow; -1: none
	at     *cluster.Seat // whom they ask
}

func addEchoes(r *Actors) {
	if !r.Setup.Echoes {
		return
	}
	e := &echoes{run: r, chance: r.World.Stream("echoes"), early: r.Add(), late: r.Add(), write: -1}
	e.early.Done, e.late.Done = func(bool) {}, func(bool) {}
	r.OnPut, r.OnAnswer = e.sent, e.acknowledged
}

// sent sees that a client has sent a put.
func (e *echoes) sent(c *client.Client, op int, put *pb.PutRequest) {
	if e.run.Healed || e.early.Op >= 0 || e.late.Op >= 0 || !e.chance.Permille(400) {
		return
	}
	e.write, e.at = op, e.run.Seats[e.chance.Intn(len(e.run.Seats))]
	if e.at == c.At {
		e.write = -1
		return
	}
	e.run.World.After(e.chance.Duration(0, 4*e.run.Setup.Fair.DelayMost+2*time.Millisecond), world.Client, func() { e.read(e.early, put, op) })
}

// acknowledged sees that a client's request was answered.
func (e *echoes) acknowledged(op int) {
	if e.write != op {
		return
	}
	if put, ok := e.run.History[op].Request.(*pb.PutRequest); ok {
		e.read(e.late, put, op)
	}
	e.write = -1
}

func (e *echoes) read(c *client.Client, put *pb.PutRequest, op int) {
	if r := e.run; c.Op < 0 && !r.Quiet && !r.HistoryFull() {
		c.At = e.at
		c.Send(&pb.RangeRequest{Key: put.GetKey()}, r.Groups[op])
	}
}
