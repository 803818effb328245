package sim

import (
	"fmt"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/sim/world"
)

// electionGroup is the group of the keys of elections.
const electionGroup = "e"

// electionName is the election that all stand for.
var electionName = []byte(electionGroup + "/leader")

// addCandidates adds clients that campaign against each other, proclaim values while they lead, and resign or vanish; and, if there are
// any, one that asks who leads.
func (r *Run) addCandidates() {
	for i := range r.setup.Candidates {
		r.addCandidate(i)
	}
	if r.setup.Candidates == 0 {
		return
	}
	asker := &connection{run: r, id: candidateIDs + 100, chance: r.world.Stream("asker"), at: r.seats[0]}
	r.actAs(asker, "asker", append([]string{staffUser, rootUser}, guests...)...)
	r.askLeader(asker)
	o := &onlooker{connection: connection{run: r, id: observerIDs, chance: r.world.Stream("onlooker"), at: r.seats[len(r.seats)-1]}}
	r.actAs(&o.connection, "onlooker", staffUser, rootUser)
	r.onlookers = append(r.onlookers, o)
	o.openSoon()
}

func (r *Run) addCandidate(i int) {
	c := &candidate{session: r.addSession(fmt.Sprintf("candidate %d", i), candidateIDs+i)}
	c.begin()
}

type candidate struct {
	*session
	values int
}

func (c *candidate) over() bool { return c.run.ended() || c.run.full() }

func (c *candidate) begin() {
	c.run.world.After(c.chance.Duration(0, 3*time.Second), world.Client, func() {
		if c.over() {
			return
		}
		c.open(func(ok bool) {
			if !ok {
				c.client.move()
				c.begin()
				return
			}
			c.campaign()
		})
	})
}

func (c *candidate) value() []byte {
	c.values++
	return fmt.Appendf(nil, "candidate %d.%d", c.client.id, c.values)
}

func (c *candidate) campaign() {
	place := c.queueUp(electionName)
	value := c.value()
	if c.chance.Permille(300) {
		c.calls.move()
	}
	c.awaitElection(place, value, c.chance.Duration(time.Second, 25*time.Second), func(leader *v3electionpb.LeaderKey) {
		if leader == nil {
			c.leave(nil, place)
			return
		}
		c.lead(leader, place, c.chance.Intn(4))
	})
}

// lead proclaims values, and then ends the leadership.
func (c *candidate) lead(key *v3electionpb.LeaderKey, place *locks.Record, more int) {
	r := c.run
	wait := c.chance.Duration(0, time.Second)
	if c.chance.Permille(200) {
		wait = c.chance.Duration(0, 15*time.Second)
		if c.chance.Permille(300) {
			c.abandon()
		}
	}
	r.world.After(wait, world.Client, func() {
		if more == 0 {
			c.leave(key, place)
			return
		}
		c.proclaim(key, c.value(), func(refused bool) {
			if refused {
				place.Until = r.now()
				c.leave(nil, place)
				return
			}
			c.lead(key, place, more-1)
		})
	})
}

func is[T any](v any) bool {
	_, ok := v.(T)
	return ok
}

// says says whether an answer is the error with that text.
func says(v any, text string) bool {
	err, ok := v.(error)
	return ok && status.Convert(err).Message() == text
}

// leave resigns, with a key, or vanishes, and begins anew.
func (c *candidate) leave(key *v3electionpb.LeaderKey, place *locks.Record) {
	r := c.run
	if key == nil || c.chance.Permille(300) {
		if c.chance.Permille(500) || c.gone || c.over() {
			c.abandon()
			c.begin()
			return
		}
		c.revoke(c.begin)
		return
	}
	place.Until = r.now()
	c.resign(key, func(bool) {
		c.abandon()
		c.begin()
	})
}

// askLeader has a client ask now and then who leads.
func (r *Run) askLeader(c *connection) {
	r.world.After(c.chance.Duration(0, 4*time.Second), world.Client, func() {
		if r.ended() {
			return
		}
		c.move()
		rec := &locks.ElectionRecord{Kind: locks.Leader, Client: c.id, Name: electionName, Call: r.stamp(), Return: linearizability.Never}
		r.elections = append(r.elections, rec)
		q := &v3electionpb.LeaderRequest{Name: rec.Name}
		c.visit(4*time.Second, q, func(p reply) {
			r.story.sayOf(ofClients, "client %d is told who leads, as it asked %s: %v", c.id, linearizability.Clock(rec.Call), outcomeText(p))
			switch v := p.value.(type) {
			case *v3electionpb.LeaderResponse:
				rec.Outcome, rec.KV, rec.Return = linearizability.Answered, v.GetKv(), r.stamp()
			case error:
				if says(v, "election: no leader") {
					rec.Outcome, rec.Return = linearizability.Refused, r.stamp()
				}
			}
			r.askLeader(c)
		})
	})
}
