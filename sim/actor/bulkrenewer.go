package actor

import (
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// bulkRenewer ("crowd" in plans) holds many leases and renews them all at once, like the clients of
// a proxy that has just reconnected.
type bulkRenewer struct {
	*client.Session
	target int // number of leases to hold
	held   []*leases.Record
}

// maybeAddBulkRenewer adds one to some runs. JoinFaultFree adds a second to the same runs.
func maybeAddBulkRenewer(a *Actors) {
	if a.Plan.Has("crowd") && prng.New(a.Setup.Seed, "crowds").Permille(250) {
		addBulkRenewer(a)
	}
}

func addBulkRenewer(a *Actors) {
	i := a.bulkRenewers
	renewer := &bulkRenewer{Session: a.AddSession("crowd "+strconv.Itoa(i), client.SessionIDs+700+i)}
	renewer.target = 10 + renewer.Rand.Intn(10)
	a.bulkRenewers++
	a.Pause(renewer.Rand.Duration(0, 5*time.Second), renewer.grantLeases)
}

// grantLeases grants leases one by one, up to the target.
func (r *bulkRenewer) grantLeases() {
	if r.Run.Ended() {
		return
	}
	if len(r.held) >= r.target || r.Run.HistoryFull() {
		r.scheduleNext()
		return
	}
	r.Grant(&pb.LeaseGrantRequest{TTL: r.Rand.Between(10, 60)}, func(ok bool) {
		r.Abandon()
		if !ok {
			r.Client.SwitchEndpoint()
			r.scheduleNext() // the held leases need renewal
			return
		}
		r.held = append(r.held, r.Lease)
		r.Run.World.After(r.Rand.Duration(0, 50*time.Millisecond), world.Client, r.grantLeases)
	})
}

// scheduleNext waits briefly, or long enough for a lease checkpoint.
func (r *bulkRenewer) scheduleNext() {
	wait := r.Calls.Rand.Duration(300*time.Millisecond, 3*time.Second)
	if r.Calls.Rand.Permille(300) {
		wait += 5 * time.Second
	}
	r.Run.World.After(wait, world.Client, func() {
		switch {
		case r.Run.Ended():
		case len(r.held) > 0:
			r.renewAll()
		case !r.Run.HistoryFull():
			r.grantLeases()
		}
	})
}

// renewAll renews all leases, all at once on one stream.
func (r *bulkRenewer) renewAll() {
	held, requestedAt := r.held, r.Run.Now()
	responses, renewalIndex := make([]*pb.LeaseKeepAliveResponse, len(held)), make([]int, len(held))
	for i, rec := range held {
		renewalIndex[i] = len(rec.Renewals)
		rec.Renewals = append(rec.Renewals, leases.TTLCall{TimedCall: leases.TimedCall{SentAt: requestedAt, Until: requestedAt + int64(client.UnknownFor), Outcome: observed.Unknown}})
	}
	r.Calls.NewCall(r.Calls.Rand.Duration(500*time.Millisecond, 4*time.Second), func(rpc *client.Call) {
		cred := r.Calls.Token() // once for the stream
		k := client.NewKeepAlive(rpc.Open(client.KeepAlivePath, call.Caller{Token: cred.Token}), func(error) { rpc.Answer(responses) })
		requests := make([]proto.Message, len(held))
		for i, rec := range held {
			requests[i] = &pb.LeaseKeepAliveRequest{ID: rec.ID}
			auth := r.Calls.EnterWith(cred, rpc.To.Process, requests[i])
			k.Owed = append(k.Owed, func(m proto.Message, err error) {
				auth.Over(err)
				responses[i], _ = m.(*pb.LeaseKeepAliveResponse)
			})
		}
		k.Ask(requests...)
	}, func(reply client.Reply) {
		r.held = nil
		for i, rec := range held {
			act := &rec.Renewals[renewalIndex[i]]
			if !reply.Got {
				responses[i] = nil
			}
			r.Renewed(rec, act, reply, responses[i])
			if act.Outcome != observed.Rejected {
				r.held = append(r.held, rec)
			}
		}
		if !reply.Got {
			r.Calls.SwitchEndpoint()
		}
		r.grantLeases()
	}).Dispatch()
}
