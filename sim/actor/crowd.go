package actor

import (
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// crowd is a client with many leases. It renews all of them in the same moment, as the clients of a
// proxy do that has just found the cluster again.
type crowd struct {
	*client.Session
	many int // leases that it wants to have
	held []*leases.Record
}

// addCrowds adds one to some of the runs, and another one in their calm time.
func addCrowds(r *Actors) {
	if r.Plan.Has("crowd") && prng.New(r.Setup.Seed, "crowds").Permille(250) {
		addCrowd(r)
	}
}

func addCrowd(r *Actors) {
	i := r.crowds
	c := &crowd{Session: r.AddSession("crowd "+strconv.Itoa(i), client.SessionIDs+700+i)}
	c.many = 10 + c.Chance.Intn(10)
	r.crowds++
	r.World.After(c.Chance.Duration(0, 5*time.Second), world.Client, c.gather)
}

// gather grants leases, one after the other, until there are as many as it wants.
func (c *crowd) gather() {
	if c.Run.Ended() {
		return
	}
	if len(c.held) >= c.many || c.Run.HistoryFull() {
		c.rest()
		return
	}
	c.Grant(&pb.LeaseGrantRequest{TTL: c.Chance.Between(10, 60)}, func(ok bool) {
		if c.Abandon(); !ok {
			c.Client.Move()
			c.rest() // those that it has wait to be renewed
			return
		}
		c.held = append(c.held, c.Lease)
		c.Run.World.After(c.Chance.Duration(0, 50*time.Millisecond), world.Client, c.gather)
	})
}

// rest waits a little, or so long that the leader has noted what is left of the leases.
func (c *crowd) rest() {
	wait := c.Calls.Chance.Duration(300*time.Millisecond, 3*time.Second)
	if c.Calls.Chance.Permille(300) {
		wait += 5 * time.Second
	}
	c.Run.World.After(wait, world.Client, func() {
		switch {
		case c.Run.Ended():
		case len(c.held) > 0:
			c.renewAll()
		case !c.Run.HistoryFull():
			c.gather()
		}
	})
}

// renewAll renews all leases, all at once on one stream.
func (c *crowd) renewAll() {
	held, asked := c.held, c.Run.Now()
	answers, at := make([]*pb.LeaseKeepAliveResponse, len(held)), make([]int, len(held))
	for i, rec := range held {
		at[i] = len(rec.Renewals)
		rec.Renewals = append(rec.Renewals, leases.Answer{Act: leases.Act{Asked: asked, Until: asked + int64(client.UnknownFor), Outcome: linearizability.Unknown}})
	}
	c.Calls.NewCall(c.Calls.Chance.Duration(500*time.Millisecond, 4*time.Second), func(e *client.Call) {
		shown := c.Calls.Shown() // once for the stream
		k := client.NewKeepAlive(e.Open(client.KeepAlivePath, call.Caller{Token: shown.Token}), func(error) { e.Answer(answers) })
		requests := make([]proto.Message, len(held))
		for i, rec := range held {
			requests[i] = &pb.LeaseKeepAliveRequest{ID: rec.ID}
			in := c.Calls.EnterWith(shown, e.To.Process, requests[i])
			k.Owed = append(k.Owed, func(m proto.Message, err error) {
				in.Over(err)
				answers[i], _ = m.(*pb.LeaseKeepAliveResponse)
			})
		}
		k.Ask(requests...)
	}, func(p client.Reply) {
		c.held = nil
		for i, rec := range held {
			act := &rec.Renewals[at[i]]
			if !p.Got {
				answers[i] = nil
			}
			if c.Renewed(rec, act, p, answers[i]); act.Outcome != linearizability.Refused {
				c.held = append(c.held, rec)
			}
		}
		if !p.Got {
			c.Calls.Move()
		}
		c.gather()
	}).SetOut()
}
