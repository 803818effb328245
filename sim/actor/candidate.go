package actor

import (
	"fmt"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"

	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/world"
)

// addCandidates adds clients that campaign, proclaim values while they lead, and resign or vanish.
// If there are any, it also adds an observer and a client that polls the leader.
func addCandidates(a *Actors) {
	for i := range a.Setup.Candidates {
		addCandidate(a, i)
	}
	if a.Setup.Candidates == 0 {
		return
	}
	conn := &client.Connection{Run: a.Clients, ID: client.CandidateIDs + 100, Rand: a.World.Stream("asker"), At: a.Replicas[0]}
	a.ActAs(conn, "asker", append([]string{client.StaffUser, client.RootUser}, client.Guests...)...)
	pollLeader(a, conn)
	o := &electionObserver{Connection: client.Connection{Run: a.Clients, ID: client.ObserverIDs, Rand: a.World.Stream("onlooker"), At: a.Replicas[len(a.Replicas)-1]}}
	a.ActAs(&o.Connection, "onlooker", client.StaffUser, client.RootUser)
	a.Unsettled = append(a.Unsettled, o.describePending)
	o.scheduleConnect()
}

func addCandidate(a *Actors, i int) {
	c := &candidate{Session: a.AddSession(fmt.Sprintf("candidate %d", i), client.CandidateIDs+i)}
	c.start()
}

type candidate struct {
	*client.Session
	valueCount int
}

func (c *candidate) shouldStop() bool { return c.Run.Ended() || c.Run.HistoryFull() }

func (c *candidate) start() {
	c.Run.Pause(c.Rand.Duration(0, 3*time.Second), func() {
		if c.shouldStop() {
			return
		}
		c.Open(func(ok bool) {
			if !ok {
				c.Client.SwitchEndpoint()
				c.start()
				return
			}
			c.campaign()
		})
	})
}

func (c *candidate) nextValue() []byte {
	c.valueCount++
	return fmt.Appendf(nil, "candidate %d.%d", c.Client.ID, c.valueCount)
}

func (c *candidate) campaign() {
	rec := c.Enqueue(client.ElectionName)
	value := c.nextValue()
	if c.Rand.Permille(300) {
		c.Calls.SwitchEndpoint()
	}
	c.AwaitElection(rec, value, c.Rand.Duration(time.Second, 25*time.Second), func(leader *v3electionpb.LeaderKey) {
		if leader == nil {
			c.endSession(nil, rec)
			return
		}
		c.lead(leader, rec, c.Rand.Intn(4))
	})
}

// lead proclaims values, and then ends the leadership.
func (c *candidate) lead(key *v3electionpb.LeaderKey, rec *locks.Record, remaining int) {
	r := c.Run
	wait := c.Rand.Duration(0, time.Second)
	if c.Rand.Permille(200) {
		wait = c.Rand.Duration(0, 15*time.Second)
		if c.Rand.Permille(300) {
			c.Abandon()
		}
	}
	r.World.After(wait, world.Client, func() {
		if remaining == 0 {
			c.endSession(key, rec)
			return
		}
		c.Proclaim(key, c.nextValue(), func(refused bool) {
			if refused {
				rec.Until = r.Now()
				c.endSession(nil, rec)
				return
			}
			c.lead(key, rec, remaining-1)
		})
	})
}

// endSession resigns with key, or abandons or revokes the lease, and starts over.
func (c *candidate) endSession(key *v3electionpb.LeaderKey, rec *locks.Record) {
	r := c.Run
	if key == nil || c.Rand.Permille(300) {
		if c.Rand.Permille(500) || c.Gone || c.shouldStop() {
			c.Abandon()
			c.start()
			return
		}
		c.Revoke(c.start)
		return
	}
	rec.Until = r.Now()
	c.Resign(key, func(bool) {
		c.Abandon()
		c.start()
	})
}

// pollLeader calls Election.Leader at random intervals.
func pollLeader(a *Actors, c *client.Connection) {
	a.Pause(c.Rand.Duration(0, 4*time.Second), func() {
		if a.Ended() {
			return
		}
		c.SwitchEndpoint()
		rec := &locks.ElectionRecord{Kind: locks.Leader, Client: c.ID, Name: client.ElectionName, Call: a.Stamp(), Return: observed.Never}
		a.Elections = append(a.Elections, rec)
		q := &v3electionpb.LeaderRequest{Name: rec.Name}
		c.Invoke(4*time.Second, q, func(reply client.Reply) {
			a.Story.SayOf(story.OfClients, "client %d receives the election's leader, requested at %s: %v", c.ID, observed.FormatTime(rec.Call), client.OutcomeText(reply))
			switch v := reply.Value.(type) {
			case *v3electionpb.LeaderResponse:
				rec.Outcome, rec.KV, rec.Return = observed.Succeeded, v.GetKv(), a.Stamp()
			case error:
				if client.HasMessage(v, "election: no leader") {
					rec.Outcome, rec.Return = observed.Rejected, a.Stamp()
				}
			}
			pollLeader(a, c)
		})
	})
}
