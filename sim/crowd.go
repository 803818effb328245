package sim

import (
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// crowd is a client with many leases. It renews all of them in the same moment, as the clients of a
// proxy do that has just found the cluster again.
type crowd struct {
	*session
	many int // leases that it wants to have
	held []*leases.Record
}

// addCrowds adds one to some of the runs, and another one in their calm time.
func (r *Run) addCrowds() {
	if r.has("crowd") && prng.New(r.setup.Seed, "crowds").Permille(250) {
		r.addCrowd()
	}
}

func (r *Run) addCrowd() {
	i := len(r.crowds)
	c := &crowd{session: r.addSession("crowd "+strconv.Itoa(i), sessionIDs+700+i)}
	c.many = 10 + c.chance.Intn(10)
	r.crowds = append(r.crowds, c)
	r.world.After(c.chance.Duration(0, 5*time.Second), world.Client, c.gather)
}

// gather grants leases, one after the other, until there are as many as it wants.
func (c *crowd) gather() {
	if c.run.ended() {
		return
	}
	if len(c.held) >= c.many || c.run.full() {
		c.rest()
		return
	}
	c.grant(&pb.LeaseGrantRequest{TTL: c.chance.Between(10, 60)}, func(ok bool) {
		if c.abandon(); !ok {
			c.client.move()
			c.rest() // those that it has wait to be renewed
			return
		}
		c.held = append(c.held, c.lease)
		c.run.world.After(c.chance.Duration(0, 50*time.Millisecond), world.Client, c.gather)
	})
}

// rest waits a little, or so long that the leader has noted what is left of the leases.
func (c *crowd) rest() {
	wait := c.calls.chance.Duration(300*time.Millisecond, 3*time.Second)
	if c.calls.chance.Permille(300) {
		wait += 5 * time.Second
	}
	c.run.world.After(wait, world.Client, func() {
		switch {
		case c.run.ended():
		case len(c.held) > 0:
			c.renewAll()
		case !c.run.full():
			c.gather()
		}
	})
}

// renewAll renews all leases, all at once on one stream.
func (c *crowd) renewAll() {
	held, asked := c.held, c.run.now()
	answers, at := make([]*pb.LeaseKeepAliveResponse, len(held)), make([]int, len(held))
	for i, rec := range held {
		at[i] = len(rec.Renewals)
		rec.Renewals = append(rec.Renewals, leases.Answer{Act: leases.Act{Asked: asked, Until: asked + int64(unknownFor), Outcome: linearizability.Unknown}})
	}
	c.calls.errand(c.calls.chance.Duration(500*time.Millisecond, 4*time.Second), func(e *errand) {
		shown := c.run.posts.shown(c.calls.who) // once for the stream
		k := newKeepAlive(e.open(keepAlivePath, call.Caller{Token: shown.token}), func(error) { e.answer(answers) })
		requests := make([]proto.Message, len(held))
		for i, rec := range held {
			requests[i] = &pb.LeaseKeepAliveRequest{ID: rec.ID}
			in := c.calls.enterWith(shown, e.to.now, requests[i])
			k.owed = append(k.owed, func(m proto.Message, err error) {
				in.over(err)
				answers[i], _ = m.(*pb.LeaseKeepAliveResponse)
			})
		}
		k.ask(requests...)
	}, func(p reply) {
		c.held = nil
		for i, rec := range held {
			act := &rec.Renewals[at[i]]
			if !p.got {
				answers[i] = nil
			}
			if c.renewed(rec, act, p, answers[i]); act.Outcome != linearizability.Refused {
				c.held = append(c.held, rec)
			}
		}
		if !p.got {
			c.calls.move()
		}
		c.gather()
	}).setOut()
}
