package sim

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/sim/world"
)

// Beside the requests that are in the history, a plan tells calls of the services for leases, locks
// and elections. Each is about a lease, and so belongs to the session that has it. (watches: see
// planwatch.go.)

// planCalls are the sessions that make the calls of a plan.
type planCalls struct {
	run *Run
	// sessions are looked up by their leases, leaders by their keys; never ranged.
	sessions map[int64]*session
	leaders  map[string][]*v3electionpb.LeaderKey // those that were elected with a key, in order
	// leaving are the leases whose place in a queue is being given up. That may take away the next
	// one, too, so they ask for none until it is answered. Looked up only.
	leaving  map[int64]bool
	watchers map[string]*planWatcher // looked up by the names that the plan gives them, never ranged
}

// isCall says whether a request belongs to one of these services.
func isCall(m proto.Message) bool {
	switch m.(type) {
	case *pb.LeaseKeepAliveRequest, *pb.LeaseTimeToLiveRequest, *pb.LeaseLeasesRequest,
		*v3lockpb.LockRequest, *v3lockpb.UnlockRequest, *v3electionpb.CampaignRequest,
		*v3electionpb.ProclaimRequest, *v3electionpb.ResignRequest:
		return true
	}
	return false
}

// heldChoice marks the request for a lease by a session, which is held to what it sees of it.
const heldChoice = "held"

// grant has a session of its own ask for a lease, for a planned client.
func (p *planCalls) grant(c *client, r *pb.LeaseGrantRequest) {
	s := p.newSession(c, r.GetID())
	p.sessions[r.GetID()] = s
	s.grant(r, func(bool) {
		s.abandon() // the plan tells the renewals
		c.done = nil
		c.goOn()
	})
}

// revoke has the session of a lease end it. It returns false where there is none.
func (p *planCalls) revoke(c *client, r *pb.LeaseRevokeRequest) bool {
	s := p.sessions[r.GetID()]
	if s != nil {
		s.client = c
		s.revoke(func() {
			c.done = nil
			c.goOn()
		})
	}
	return s != nil
}

func (p *planCalls) newSession(c *client, lease int64) *session {
	name := fmt.Sprintf("session %x %d", lease, p.run.setup.Chance)
	calls := &connection{run: p.run, id: sessionIDs + c.id, chance: p.run.world.Stream(name), who: c.who}
	return &session{client: c, calls: calls}
}

// of returns the session of a lease. Where nobody was granted that, somebody only asks about it.
func (p *planCalls) of(c *client, lease int64) *session {
	s := p.sessions[lease]
	if s == nil {
		s = p.newSession(c, lease)
		p.sessions[lease] = s
		s.lease = &leases.Record{Client: c.id, ID: lease, Grant: leases.Act{Outcome: linearizability.Refused}}
		p.run.leases = append(p.run.leases, s.lease)
	}
	return s
}

// make makes a call.
func (p *planCalls) make(e *PlanEvent) {
	r := p.run
	to, err := r.toldSeat(e)
	if err != nil || r.quiet {
		return
	}
	c := r.clients[e.client()]
	calls := func(lease int64) *session {
		s := p.of(c, lease)
		s.calls.at, s.calls.told = to, e
		return s
	}
	patience := e.time(patienceChoice, r.setup.Patience)
	switch q := e.Request.(type) {
	case *pb.LeaseKeepAliveRequest:
		s := calls(q.GetID())
		s.renewOnce(s.lease, func(*leases.Answer) {})
	case *pb.LeaseTimeToLiveRequest:
		s := calls(q.GetID())
		s.lookAt(s.lease, q.GetKeys())
	case *pb.LeaseLeasesRequest:
		s := p.newSession(c, 0)
		s.calls.at, s.calls.told = to, e
		(&stranger{session: s}).list()
	case *v3lockpb.LockRequest:
		if !p.leaving[q.GetLease()] {
			s := calls(q.GetLease())
			s.awaitLock(s.queueUp(q.GetName()), patience, func() {})
		}
	case *v3lockpb.UnlockRequest:
		if lease, held := p.leaves(q.GetKey(), 0); held {
			calls(lease).unlock(q.GetKey(), p.left(lease))
		}
	case *v3electionpb.CampaignRequest:
		if p.leaving[q.GetLease()] {
			return
		}
		s := calls(q.GetLease())
		s.awaitElection(s.queueUp(q.GetName()), q.GetValue(), patience, func(l *v3electionpb.LeaderKey) {
			if l == nil {
				return
			}
			all := p.leaders[string(l.GetKey())]
			if n := len(all); n == 0 || all[n-1].GetRev() != l.GetRev() {
				p.leaders[string(l.GetKey())] = append(all, l)
			}
		})
	case *v3electionpb.ProclaimRequest:
		s := calls(q.GetLeader().GetLease())
		l := p.leader(e, q.GetLeader())
		s.proclaim(l, q.GetValue(), func(refused bool) {
			if refused {
				p.leaves(l.GetKey(), l.GetRev())
			}
		})
	case *v3electionpb.ResignRequest:
		l := p.leader(e, q.GetLeader())
		if lease, held := p.leaves(l.GetKey(), l.GetRev()); held {
			calls(lease).resign(l, p.left(lease))
		} else if lease != 0 { // that is over, and must have no effect
			calls(lease).resign(l, func(bool) {})
		}
	}
}

// patienceChoice is how long a client waits for a lock, or to be elected.
const patienceChoice = "for"

// formerChoice is how many elections ago somebody was elected who still says so. (A plan does not go
// by the revision, which changes with what was before.)
const formerChoice = "former"

// leader is the leader key that an event means.
func (p *planCalls) leader(e *PlanEvent, key *v3electionpb.LeaderKey) *v3electionpb.LeaderKey {
	all := p.leaders[string(key.GetKey())]
	former, _ := strconv.Atoi(e.value(formerChoice)) // none: the last one
	if n := len(all) - 1 - former; n >= 0 && n < len(all) {
		return all[n]
	}
	return key
}

// former is how many times a lease was elected after the election that a leader key names.
func (r *Run) former(key *v3electionpb.LeaderKey) int {
	later := make(map[int64]bool)
	for _, rec := range r.locks {
		if bytes.Equal(rec.Key, key.GetKey()) && rec.Revision > key.GetRev() {
			later[rec.Revision] = true
		}
	}
	return len(later)
}

// leaves notes that whoever has a place in a queue gives it up now. It returns the lease in question;
// held says whether it had the place, and waits for no other. The revision is that of an election; a
// lock has none.
func (p *planCalls) leaves(key []byte, revision int64) (lease int64, held bool) {
	answered := func(rec *locks.Record) bool {
		return rec.Outcome == linearizability.Answered && bytes.Equal(rec.Key, key)
	}
	at := slices.IndexFunc(p.run.locks, answered)
	if at < 0 {
		return 0, false
	}
	lease = p.run.locks[at].Lease.ID
	if slices.ContainsFunc(p.run.locks, func(rec *locks.Record) bool {
		return rec.Lease.ID == lease && rec.Over == leases.Forever
	}) {
		return 0, false
	}
	for _, rec := range p.run.locks {
		if answered(rec) && rec.Revision == revision && rec.Until == leases.Forever {
			rec.Until, held = p.run.now(), true
		}
	}
	p.leaving[lease] = p.leaving[lease] || held
	return lease, held
}

// left is what follows when a place was given up.
func (p *planCalls) left(lease int64) func(answered bool) {
	return func(answered bool) {
		if answered {
			delete(p.leaving, lease)
		}
	}
}

// toldSeat is the member that a plan's event names.
func (r *Run) toldSeat(e *PlanEvent) (*seat, error) {
	name := e.value("at")
	if name == "" {
		return r.seats[0], nil
	}
	s, err := r.seatOf(name)
	if err != nil {
		r.fail(&Failure{Promise: planPromise, Story: fmt.Sprintf("%v: %v", e, err)})
	}
	return s, err
}

// planned has an errand that is not in the history be as its plan says, or notes it.
func (e *errand) planned(request proto.Message) {
	if told := e.conn.told; told != nil {
		e.conn.told = nil
		e.follow(told)
		return
	}
	r := e.conn.run
	if r.notes != nil && isUpkeep(request) && e.conn.part != "" && !r.settling() {
		r.notes.inPlaceOf(e.conn.part, e.event(operatorName, request))
	}
	if r.notes != nil && isOfSteward(request) && e.conn.part != "" {
		r.notes.inPlaceOf(e.conn.part, e.stewardsEvent(request))
	}
	if r.notes == nil || r.quiet || request == nil || !isCall(request) {
		return
	}
	at := slices.IndexFunc(r.sessions, func(s *session) bool { return s.calls == e.conn })
	if at < 0 || r.sessions[at].part == "" {
		return
	}
	n := e.event(strconv.Itoa(r.sessions[at].client.id), request)
	if e.forOthers {
		n.choose(patienceChoice, e.patience.String())
	}
	if q, is := request.(interface {
		GetLeader() *v3electionpb.LeaderKey
	}); is {
		if former := r.former(q.GetLeader()); former > 0 {
			n.choose(formerChoice, strconv.Itoa(former))
		}
	}
	r.notes.inPlaceOf(r.sessions[at].part, n)
}

// follow has an errand travel as its plan says.
func (e *errand) follow(told *PlanEvent) {
	least := e.conn.run.setup.Fair.DelayLeast
	e.there, e.back = told.time("there", least), told.time("back", least)
	e.lostThere, e.lostBack = told.value("lost-there") == yes, told.value("lost-back") == yes
}

// event is the line of a plan for an errand.
func (e *errand) event(who string, request proto.Message) *PlanEvent {
	r := e.conn.run
	n := &PlanEvent{At: r.world.Now(), What: clientEvent, Request: request}
	n.choose("who", who)
	n.choose("at", e.to.name)
	for _, way := range []struct {
		name string
		d    fmt.Stringer
		lost bool
	}{{"there", e.there, e.lostThere}, {"back", e.back, e.lostBack}} {
		if way.lost {
			n.choose("lost-"+way.name, yes)
		}
		if way.d != r.setup.Fair.DelayLeast {
			n.choose(way.name, way.d.String())
		}
	}
	return n
}

// inPlaceOf notes a request that a part makes by itself.
func (n *planNotes) inPlaceOf(part string, e *PlanEvent) { n.spare[part] = append(n.spare[part], *e) }

// followServices has the calls made that a plan tells.
func (r *Run) followServices() {
	p := &planCalls{run: r, sessions: make(map[int64]*session),
		leaders: make(map[string][]*v3electionpb.LeaderKey), leaving: make(map[int64]bool),
		watchers: make(map[string]*planWatcher)}
	r.services = p
	upkeep := &planUpkeep{run: r}
	var changes *steward
	for i := range r.follows.Events {
		e := &r.follows.Events[i]
		switch {
		case e.Request == nil:
		case isWatch(e.Request):
			r.at(e.At, world.Client, func() { p.watch(e) })
		case isUpkeep(e.Request):
			r.at(e.At, world.Client, func() { upkeep.make(e) })
		case isOfSteward(e.Request):
			if changes == nil {
				r.allowTurnover()
				changes = r.newSteward()
				changes.follows = true
			}
			r.at(e.At, world.Client, func() { changes.follow(e) })
		case isCall(e.Request):
			r.at(e.At, world.Client, func() { p.make(e) })
		}
	}
}
