package client

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/plan"
)

// Besides the requests in the operation history, a plan holds lease, lock and election calls. Each
// belongs to the session that owns its lease. For watches, see planwatch.go.

// planCalls sends a plan's session and watch calls. Its maps are never iterated.
type planCalls struct {
	run *Clients
	// sessions is keyed by lease id.
	sessions map[int64]*Session
	leaders  map[string][]*v3electionpb.LeaderKey // by key, in order of election
	// releasing has the leases with an unlock or resignation in flight. That may also delete the
	// lease's next queue key, so the lease does not queue again until the response.
	releasing map[int64]bool
	watchers  map[string]*planWatcher // by their names in the plan
}

// isSessionRequest reports whether m is a lease, lock or election call outside the history.
func isSessionRequest(m proto.Message) bool {
	switch m.(type) {
	case *pb.LeaseKeepAliveRequest, *pb.LeaseTimeToLiveRequest, *pb.LeaseLeasesRequest,
		*v3lockpb.LockRequest, *v3lockpb.UnlockRequest, *v3electionpb.CampaignRequest,
		*v3electionpb.ProclaimRequest, *v3electionpb.ResignRequest:
		return true
	}
	return false
}

// heldChoice marks a session's lease grant. The session's observations of the lease are checked.
const heldChoice = "held"

// grant requests a lease in a new session, for a planned client.
func (p *planCalls) grant(c *Client, r *pb.LeaseGrantRequest) {
	s := p.newSession(c, r.GetID())
	p.sessions[r.GetID()] = s
	s.Grant(r, func(bool) {
		s.Abandon() // the plan dictates the renewals
		c.Done = nil
		c.sendNextPlanned()
	})
}

// revoke revokes a lease through its session. It returns false if there is none.
func (p *planCalls) revoke(c *Client, r *pb.LeaseRevokeRequest) bool {
	s := p.sessions[r.GetID()]
	if s != nil {
		s.Client = c
		s.Revoke(func() {
			c.Done = nil
			c.sendNextPlanned()
		})
	}
	return s != nil
}

func (p *planCalls) newSession(c *Client, lease int64) *Session {
	name := fmt.Sprintf("session %x %d", lease, p.run.Setup.Salt)
	calls := &Connection{Run: p.run, ID: SessionIDs + c.ID, Rand: p.run.World.Stream(name), Who: c.Who}
	return &Session{Client: c, Calls: calls}
}

// sessionFor returns a lease's session. For a lease that was never granted, it creates one that
// only queries.
func (p *planCalls) sessionFor(c *Client, lease int64) *Session {
	s := p.sessions[lease]
	if s == nil {
		s = p.newSession(c, lease)
		p.sessions[lease] = s
		s.Lease = &leases.Record{Client: c.ID, ID: lease, Grant: leases.TimedCall{Outcome: observed.Rejected}}
		p.run.Leases = append(p.run.Leases, s.Lease)
	}
	return s
}

// send makes the call of a plan event.
func (p *planCalls) send(e *plan.Event) {
	r := p.run
	to, err := r.PlannedReplica(e)
	if err != nil || r.Quiet {
		return
	}
	c := r.clients[e.Client()]
	session := func(lease int64) *Session {
		s := p.sessionFor(c, lease)
		s.Calls.At = to
		s.Calls.Planned = e
		return s
	}
	timeout := e.Time(timeoutChoice, r.Setup.Timeout)
	switch q := e.Request.(type) {
	case *pb.LeaseKeepAliveRequest:
		s := session(q.GetID())
		s.RenewOnce(s.Lease, func(*leases.TTLCall) {})
	case *pb.LeaseTimeToLiveRequest:
		s := session(q.GetID())
		s.TimeToLiveOf(s.Lease, q.GetKeys())
	case *pb.LeaseLeasesRequest:
		s := p.newSession(c, 0)
		s.Calls.At = to
		s.Calls.Planned = e
		s.List()
	case *v3lockpb.LockRequest:
		if !p.releasing[q.GetLease()] {
			s := session(q.GetLease())
			s.AwaitLock(s.Enqueue(q.GetName()), timeout, func() {})
		}
	case *v3lockpb.UnlockRequest:
		if lease, held := p.release(q.GetKey(), 0); held {
			session(lease).Unlock(q.GetKey(), p.releaseCallback(lease))
		}
	case *v3electionpb.CampaignRequest:
		if p.releasing[q.GetLease()] {
			return
		}
		s := session(q.GetLease())
		s.AwaitElection(s.Enqueue(q.GetName()), q.GetValue(), timeout, func(l *v3electionpb.LeaderKey) {
			if l == nil {
				return
			}
			all := p.leaders[string(l.GetKey())]
			if n := len(all); n == 0 || all[n-1].GetRev() != l.GetRev() {
				p.leaders[string(l.GetKey())] = append(all, l)
			}
		})
	case *v3electionpb.ProclaimRequest:
		s := session(q.GetLeader().GetLease())
		l := p.leaderKey(e, q.GetLeader())
		s.Proclaim(l, q.GetValue(), func(refused bool) {
			if refused {
				p.release(l.GetKey(), l.GetRev())
			}
		})
	case *v3electionpb.ResignRequest:
		l := p.leaderKey(e, q.GetLeader())
		if lease, held := p.release(l.GetKey(), l.GetRev()); held {
			session(lease).Resign(l, p.releaseCallback(lease))
		} else if lease != 0 { // a stale key, which must have no effect
			session(lease).Resign(l, func(bool) {})
		}
	}
}

// timeoutChoice is how long a client waits for a lock or an election.
const timeoutChoice = "for"

// formerChoice selects a stale leader key, by the number of elections since. A plan cannot use the
// revision, which depends on earlier events.
const formerChoice = "former"

// leaderKey returns the leader key that an event refers to.
func (p *planCalls) leaderKey(e *plan.Event, key *v3electionpb.LeaderKey) *v3electionpb.LeaderKey {
	all := p.leaders[string(key.GetKey())]
	former, _ := strconv.Atoi(e.Value(formerChoice)) // absent: the latest
	if n := len(all) - 1 - former; n >= 0 && n < len(all) {
		return all[n]
	}
	return key
}

// electionsSince returns how often key's lease was elected after key's revision.
func (cl *Clients) electionsSince(key *v3electionpb.LeaderKey) int {
	later := make(map[int64]bool)
	for _, rec := range cl.Locks {
		if bytes.Equal(rec.Key, key.GetKey()) && rec.Revision > key.GetRev() {
			later[rec.Revision] = true
		}
	}
	return len(later)
}

// release records that the owner of a queue key releases it now, and returns its lease. held
// reports whether the lease owned the key and has no other acquisition pending. revision is that of
// an election, or 0 for a lock.
func (p *planCalls) release(key []byte, revision int64) (lease int64, held bool) {
	answered := func(rec *locks.Record) bool {
		return rec.Outcome == observed.Succeeded && bytes.Equal(rec.Key, key)
	}
	i := slices.IndexFunc(p.run.Locks, answered)
	if i < 0 {
		return 0, false
	}
	lease = p.run.Locks[i].Lease.ID
	if slices.ContainsFunc(p.run.Locks, func(rec *locks.Record) bool {
		return rec.Lease.ID == lease && rec.EndedAt == leases.Forever
	}) {
		return 0, false
	}
	for _, rec := range p.run.Locks {
		if answered(rec) && rec.Revision == revision && rec.Until == leases.Forever {
			rec.Until = p.run.Now()
			held = true
		}
	}
	p.releasing[lease] = p.releasing[lease] || held
	return lease, held
}

// releaseCallback returns the callback of an unlock or resignation.
func (p *planCalls) releaseCallback(lease int64) func(answered bool) {
	return func(answered bool) {
		if answered {
			delete(p.releasing, lease)
		}
	}
}

// PlannedReplica returns the member that a plan event names.
func (cl *Clients) PlannedReplica(e *plan.Event) (*cluster.Replica, error) {
	cl.Audit.Reached(e, len(cl.Replicas))
	name := e.Value("at")
	if name == "" {
		return cl.Replicas[0], nil
	}
	s, err := cl.ReplicaOf(name)
	if err != nil {
		cl.Failf(plan.Invariant, "%v: %v", e, err)
	}
	return s, err
}

// Planned applies the plan to a call outside the operation history, or records the call in the
// plan.
func (c *Call) Planned(request proto.Message) {
	if event := c.conn.Planned; event != nil {
		c.conn.Planned = nil
		c.applyPlan(event)
		return
	}
	r := c.conn.Run
	if r.Notes != nil && IsMaintenance(request) && c.conn.Part != "" && !r.Settling() {
		r.Notes.InPlaceOf(c.conn.Part, c.planEvent(operatorName, request))
	}
	if r.Notes != nil && isMembershipRequest(request) && c.conn.Part != "" {
		r.Notes.InPlaceOf(c.conn.Part, c.membershipEvent(request))
	}
	if r.Notes == nil || r.Quiet || request == nil || !isSessionRequest(request) {
		return
	}
	sessionIndex := slices.IndexFunc(r.Sessions, func(s *Session) bool { return s.Calls == c.conn })
	if sessionIndex < 0 || r.Sessions[sessionIndex].Part == "" {
		return
	}
	event := c.planEvent(strconv.Itoa(r.Sessions[sessionIndex].Client.ID), request)
	if c.waitsForClients {
		event.Choose(timeoutChoice, c.timeout.String())
	}
	if q, is := request.(interface {
		GetLeader() *v3electionpb.LeaderKey
	}); is {
		if former := r.electionsSince(q.GetLeader()); former > 0 {
			event.Choose(formerChoice, strconv.Itoa(former))
		}
	}
	r.Notes.InPlaceOf(r.Sessions[sessionIndex].Part, event)
}

// applyPlan sets the call's latencies and losses from a plan event.
func (c *Call) applyPlan(event *plan.Event) {
	minDelay := c.conn.Run.Setup.Fair.MinDelay
	c.There, c.Back = event.Time("there", minDelay), event.Time("back", minDelay)
	c.LostThere, c.lostBack = event.Value("lost-there") == plan.Yes, event.Value("lost-back") == plan.Yes
}

// planEvent returns the plan event that describes the call.
func (c *Call) planEvent(name string, request proto.Message) *plan.Event {
	r := c.conn.Run
	event := &plan.Event{At: r.World.Now(), What: plan.ClientEvent, Request: request}
	event.Choose("who", name)
	event.Choose("at", c.To.Name)
	for _, direction := range []struct {
		name string
		d    fmt.Stringer
		lost bool
	}{{"there", c.There, c.LostThere}, {"back", c.Back, c.lostBack}} {
		if direction.lost {
			event.Choose("lost-"+direction.name, plan.Yes)
		}
		if direction.d != r.Setup.Fair.MinDelay {
			event.Choose(direction.name, direction.d.String())
		}
	}
	return event
}
