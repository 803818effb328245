package sim

import (
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/sim/world"
)

// The calls of the lock and the election service, with their records. A lock and an election are both a queue, so a campaign has the record of a lock, too.

// queueUp notes that the session asks for a lock, or stands for an election, with its lease.
func (s *session) queueUp(name []byte) *locks.Record {
	r := s.run
	rec := &locks.Record{Client: s.client.id, Name: name, Lease: s.lease, Call: r.stamp(), Return: linearizability.Never, Asked: r.now(), Over: leases.Forever,
		Until: leases.Forever}
	r.locks = append(r.locks, rec)
	return rec
}

// awaitLock makes the call of a lock's record. rec says what came of it.
func (s *session) awaitLock(rec *locks.Record, patience time.Duration, then func()) {
	r := s.run
	s.tellAsk(rec)
	q := &v3lockpb.LockRequest{Name: rec.Name, Lease: rec.Lease.ID}
	s.waitInQueue(rec, patience, q, func(p reply) {
		if resp, ok := p.value.(*v3lockpb.LockResponse); ok {
			r.counts.Locked++
			s.holds(rec, resp.GetKey())
		} else {
			s.failed(rec, p, "mutex: session is expired")
		}
		then()
	})
}

// awaitElection makes the call of an election's record. leader is nil where the session was not elected.
func (s *session) awaitElection(rec *locks.Record, value []byte, patience time.Duration, then func(leader *v3electionpb.LeaderKey)) {
	r, own := s.run, s.electionRecord(locks.Campaign)
	own.Value = value
	s.tellAsk(rec)
	q := &v3electionpb.CampaignRequest{Name: rec.Name, Lease: rec.Lease.ID, Value: value}
	s.waitInQueue(rec, patience, q, func(p reply) {
		resp, ok := p.value.(*v3electionpb.CampaignResponse)
		if !ok {
			s.failed(rec, p, "election: not leader")
			then(nil)
			return
		}
		r.counts.Elected++
		leader := resp.GetLeader()
		s.holds(rec, leader.GetKey())
		rec.Revision = leader.GetRev()
		own.Outcome, own.Return, own.Key, own.Revision = linearizability.Answered, rec.Return, leader.GetKey(), leader.GetRev()
		then(leader)
	})
}

func (s *session) tellAsk(rec *locks.Record) {
	s.say(rec.Lease, "asks %s for %s with lease %x", s.calls.at.name, rec.Name, rec.Lease.ID)
}

// waitInQueue makes a call that waits for other clients. Where it ends before its time, the member has to
// give the place in the queue back.
func (s *session) waitInQueue(rec *locks.Record, patience time.Duration, q proto.Message, over func(reply)) {
	e := s.calls.visitor(patience, q, over)
	e.forOthers = true
	e.cancelled = func() {
		s.say(rec.Lease, "waits no more for %s, for which it asked at %s, and %s learns of that", rec.Name, linearizability.Clock(rec.Call), e.to.name)
	}
	e.planned(q)
	e.setOut()
}

func (s *session) holds(rec *locks.Record, key []byte) {
	r := s.run
	rec.Outcome, rec.Key, rec.From, rec.Over, rec.Return = linearizability.Answered, key, r.now(), r.now(), r.stamp()
	s.say(rec.Lease, "has %s, as it asked at %s: %s", rec.Name, linearizability.Clock(rec.Call), rec.Key)
}

// failed notes a call that was not granted. gone is what is said where its key had gone.
func (s *session) failed(rec *locks.Record, p reply, gone string) {
	s.say(rec.Lease, "does not get %s, for which it asked at %s: %v", rec.Name, linearizability.Clock(rec.Call), outcomeText(p))
	rec.Over = s.run.now()
	if says(p.value, gone) {
		rec.Outcome, rec.Return = linearizability.Refused, s.run.stamp()
	}
}

// unlock gives a lock back. answered says whether a member has said so.
func (s *session) unlock(key []byte, then func(answered bool)) {
	s.say(s.lease, "unlocks %s", key)
	q := &v3lockpb.UnlockRequest{Key: key}
	s.calls.visit(2*time.Second, q, func(p reply) {
		if !s.refusedAsFull(p, func() { s.unlock(key, then) }) {
			then(is[*v3lockpb.UnlockResponse](p.value))
		}
	})
}

// refusedAsFull has a client ask again, a moment later, where a member has refused to give its place back as too many requests wait. Else nobody would give it back.
func (s *session) refusedAsFull(p reply, again func()) bool {
	full := says(p.value, rpctypes.ErrorDesc(rpctypes.ErrGRPCRequestTooManyRequests))
	if full {
		s.run.world.After(50*time.Millisecond, world.Client, again)
	}
	return full
}

func (s *session) electionRecord(kind locks.ElectionKind) *locks.ElectionRecord {
	rec := &locks.ElectionRecord{Kind: kind, Client: s.client.id, Name: electionName, Call: s.run.stamp(), Return: linearizability.Never}
	s.run.elections = append(s.run.elections, rec)
	return rec
}

// proclaim gives an election's leader a new value, if key still names it. refused says that it does not.
func (s *session) proclaim(key *v3electionpb.LeaderKey, value []byte, then func(refused bool)) {
	rec := s.electionRecord(locks.Proclaim)
	rec.Key, rec.Revision, rec.Value = key.GetKey(), key.GetRev(), value
	s.say(s.lease, "proclaims %s with %s of revision %d", rec.Value, rec.Key, rec.Revision)
	q := &v3electionpb.ProclaimRequest{Leader: key, Value: value}
	s.calls.visit(4*time.Second, q, func(p reply) {
		refused := says(p.value, "election: not leader")
		s.say(s.lease, "is answered to its proclamation of %s: %v", rec.Value, outcomeText(p))
		switch {
		case is[*v3electionpb.ProclaimResponse](p.value):
			rec.Outcome, rec.Return = linearizability.Answered, s.run.stamp()
		case refused:
			rec.Outcome, rec.Return = linearizability.Refused, s.run.stamp()
		}
		then(refused)
	})
}

// resign ends a leadership, if key still names it. answered says whether a member has said so.
func (s *session) resign(key *v3electionpb.LeaderKey, then func(answered bool)) {
	rec := s.electionRecord(locks.Resign)
	rec.Key, rec.Revision = key.GetKey(), key.GetRev()
	s.say(s.lease, "resigns %s of revision %d", rec.Key, rec.Revision)
	q := &v3electionpb.ResignRequest{Leader: key}
	s.calls.visit(4*time.Second, q, func(p reply) {
		if is[*v3electionpb.ResignResponse](p.value) {
			rec.Outcome, rec.Return = linearizability.Answered, s.run.stamp()
		}
		if s.refusedAsFull(p, func() { s.resign(key, then) }) {
			return
		}
		then(rec.Outcome == linearizability.Answered)
	})
}
