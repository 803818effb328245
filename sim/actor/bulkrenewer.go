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

// bulkRenewer ("crowd" in plans) holds many leases and renews them all at once, like the clients of
// a proxy that has just reconnected.
type bulkRenewer struct {
	*client.Session
	target int // number of leases to hold
	held   []*leases.Record
}

// maybeAddBulkRenewer adds one to some runs. JoinCalm calls it again.
func maybeAddBulkRenewer(r *Actors) {
	if r.Plan.Has("crowd") && prng.New(r.Setup.Seed, "crowds").Permille(250) {
		addBulkRenewer(r)
	}
}

func addBulkRenewer(r *Actors) {
	i := r.bulkRenewers
	c := &bulkRenewer{Session: r.AddSession("crowd "+strconv.Itoa(i), client.SessionIDs+700+i)}
	c.target = 10 + c.Chance.Intn(10)
	r.bulkRenewers++
	r.World.After(c.Chance.Duration(0, 5*time.Second), world.Client, c.grantLeases)
}

// grantLeases grants leases one by one, up to the target.
func (c *bulkRenewer) grantLeases() {
	if c.Run.Ended() {
		return
	}
	if len(c.held) >= c.target || c.Run.HistoryFull() {
		c.scheduleNext()
		return
	}
	c.Grant(&pb.LeaseGrantRequest{TTL: c.Chance.Between(10, 60)}, func(ok bool) {
		c.Abandon()
		if !ok {
			c.Client.Move()
			c.scheduleNext() // the held leases need renewal
			return
		}
		c.held = append(c.held, c.Lease)
		c.Run.World.After(c.Chance.Duration(0, 50*time.Millisecond), world.Client, c.grantLeases)
	})
}

// scheduleNext waits briefly, or long enough for a lease checkpoint.
func (c *bulkRenewer) scheduleNext() {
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
			c.grantLeases()
		}
	})
}

// renewAll renews all leases, all at once on one stream.
func (c *bulkRenewer) renewAll() {
	held, requestedAt := c.held, c.Run.Now()
	responses, at := make([]*pb.LeaseKeepAliveResponse, len(held)), make([]int, len(held))
	for i, rec := range held {
		at[i] = len(rec.Renewals)
		rec.Renewals = append(rec.Renewals, leases.Answer{Act: leases.Act{Asked: requestedAt, Until: requestedAt + int64(client.UnknownFor), Outcome: linearizability.Unknown}})
	}
	c.Calls.NewCall(c.Calls.Chance.Duration(500*time.Millisecond, 4*time.Second), func(e *client.Call) {
		cred := c.Calls.Shown() // once for the stream
		k := client.NewKeepAlive(e.Open(client.KeepAlivePath, call.Caller{Token: cred.Token}), func(error) { e.Answer(responses) })
		requests := make([]proto.Message, len(held))
		for i, rec := range held {
			requests[i] = &pb.LeaseKeepAliveRequest{ID: rec.ID}
			auth := c.Calls.EnterWith(cred, e.To.Process, requests[i])
			k.Owed = append(k.Owed, func(m proto.Message, err error) {
				auth.Over(err)
				responses[i], _ = m.(*pb.LeaseKeepAliveResponse)
			})
		}
		k.Ask(requests...)
	}, func(p client.Reply) {
		c.held = nil
		for i, rec := range held {
			act := &rec.Renewals[at[i]]
			if !p.Got {
				responses[i] = nil
			}
			c.Renewed(rec, act, p, responses[i])
			if act.Outcome != linearizability.Refused {
				c.held = append(c.held, rec)
			}
		}
		if !p.Got {
			c.Calls.Move()
		}
		c.grantLeases()
	}).SetOut()
}
