package client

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

// electionGroup is the group of the keys of elections.
const electionGroup = "e"

// ElectionName is the election that all stand for.
var ElectionName = []byte(electionGroup + "/leader")

// LockGroup is the group of the keys of locks and of what they guard.
const LockGroup = "k"

// lockName is the lock that all want, and guardedKey what it guards.
var (
	LockName   = []byte(LockGroup + "/lock")
	GuardedKey = []byte(LockGroup + "/guarded")
)

// The calls of the lock and the election service, with their records. A lock and an election are both a queue, so a campaign has the record of a lock, too.

// QueueUp notes that the session asks for a lock, or stands for an election, with its lease.
func (s *Session) QueueUp(name []byte) *locks.Record {
	r := s.Run
	rec := &locks.Record{Client: s.Client.ID, Name: name, Lease: s.Lease, Call: r.Stamp(), Return: linearizability.Never, Asked: r.Now(), Over: leases.Forever,
		Until: leases.Forever}
	r.Locks = append(r.Locks, rec)
	return rec
}

// AwaitLock makes the call of a lock's record. rec says what came of it.
func (s *Session) AwaitLock(rec *locks.Record, patience time.Duration, then func()) {
	r := s.Run
	s.tellAsk(rec)
	q := &v3lockpb.LockRequest{Name: rec.Name, Lease: rec.Lease.ID}
	s.waitInQueue(rec, patience, q, func(p Reply) {
		if resp, ok := p.Value.(*v3lockpb.LockResponse); ok {
			r.Counts.Locked++
			s.holds(rec, resp.GetKey())
		} else {
			s.failed(rec, p, "mutex: session is expired")
		}
		then()
	})
}

// AwaitElection makes the call of an election's record. leader is nil where the session was not elected.
func (s *Session) AwaitElection(rec *locks.Record, value []byte, patience time.Duration, then func(leader *v3electionpb.LeaderKey)) {
	r, own := s.Run, s.electionRecord(locks.Campaign)
	own.Value = value
	s.tellAsk(rec)
	q := &v3electionpb.CampaignRequest{Name: rec.Name, Lease: rec.Lease.ID, Value: value}
	s.waitInQueue(rec, patience, q, func(p Reply) {
		resp, ok := p.Value.(*v3electionpb.CampaignResponse)
		if !ok {
			s.failed(rec, p, "election: not leader")
			then(nil)
			return
		}
		r.Counts.Elected++
		leader := resp.GetLeader()
		s.holds(rec, leader.GetKey())
		rec.Revision = leader.GetRev()
		own.Outcome, own.Return, own.Key, own.Revision = linearizability.Answered, rec.Return, leader.GetKey(), leader.GetRev()
		then(leader)
	})
}

func (s *Session) tellAsk(rec *locks.Record) {
	s.say(rec.Lease, "asks %s for %s with lease %x", s.Calls.At.Name, rec.Name, rec.Lease.ID)
}

// waitInQueue makes a call that waits for other clients. Where it ends before its time, the member has to
// give the place in the queue back.
func (s *Session) waitInQueue(rec *locks.Record, patience time.Duration, q proto.Message, over func(Reply)) {
	e := s.Calls.Prepare(patience, q, over)
	e.forOthers = true
	e.cancelled = func() {
		s.say(rec.Lease, "waits no more for %s, for which it asked at %s, and %s learns of that", rec.Name, linearizability.Clock(rec.Call), e.To.Name)
	}
	e.Planned(q)
	e.SetOut()
}

func (s *Session) holds(rec *locks.Record, key []byte) {
	r := s.Run
	rec.Outcome, rec.Key, rec.From, rec.Over, rec.Return = linearizability.Answered, key, r.Now(), r.Now(), r.Stamp()
	s.say(rec.Lease, "has %s, as it asked at %s: %s", rec.Name, linearizability.Clock(rec.Call), rec.Key)
}

// failed notes a call that was not granted. gone is what is said where its key had gone.
func (s *Session) failed(rec *locks.Record, p Reply, gone string) {
	s.say(rec.Lease, "does not get %s, for which it asked at %s: %v", rec.Name, linearizability.Clock(rec.Call), OutcomeText(p))
	rec.Over = s.Run.Now()
	if Says(p.Value, gone) {
		rec.Outcome, rec.Return = linearizability.Refused, s.Run.Stamp()
	}
}

// Unlock gives a lock back. answered says whether a member has said so.
func (s *Session) Unlock(key []byte, then func(answered bool)) {
	s.say(s.Lease, "unlocks %s", key)
	q := &v3lockpb.UnlockRequest{Key: key}
	s.Calls.Invoke(2*time.Second, q, func(p Reply) {
		if !s.refusedAsFull(p, func() { s.Unlock(key, then) }) {
			then(Is[*v3lockpb.UnlockResponse](p.Value))
		}
	})
}

// refusedAsFull has a client ask again, a moment later, where a member has refused to give its place back as too many requests wait. Else nobody would give it back.
func (s *Session) refusedAsFull(p Reply, again func()) bool {
	full := Says(p.Value, rpctypes.ErrorDesc(rpctypes.ErrGRPCRequestTooManyRequests))
	if full {
		s.Run.World.After(50*time.Millisecond, world.Client, again)
	}
	return full
}

func (s *Session) electionRecord(kind locks.ElectionKind) *locks.ElectionRecord {
	rec := &locks.ElectionRecord{Kind: kind, Client: s.Client.ID, Name: ElectionName, Call: s.Run.Stamp(), Return: linearizability.Never}
	s.Run.Elections = append(s.Run.Elections, rec)
	return rec
}

// Proclaim gives an election's leader a new value, if key still names it. refused says that it does not.
func (s *Session) Proclaim(key *v3electionpb.LeaderKey, value []byte, then func(refused bool)) {
	rec := s.electionRecord(locks.Proclaim)
	rec.Key, rec.Revision, rec.Value = key.GetKey(), key.GetRev(), value
	s.say(s.Lease, "proclaims %s with %s of revision %d", rec.Value, rec.Key, rec.Revision)
	q := &v3electionpb.ProclaimRequest{Leader: key, Value: value}
	s.Calls.Invoke(4*time.Second, q, func(p Reply) {
		refused := Says(p.Value, "election: not leader")
		s.say(s.Lease, "is answered to its proclamation of %s: %v", rec.Value, OutcomeText(p))
		switch {
		case Is[*v3electionpb.ProclaimResponse](p.Value):
			rec.Outcome, rec.Return = linearizability.Answered, s.Run.Stamp()
		case refused:
			rec.Outcome, rec.Return = linearizability.Refused, s.Run.Stamp()
		}
		then(refused)
	})
}

// Resign ends a leadership, if key still names it. answered says whether a member has said so.
func (s *Session) Resign(key *v3electionpb.LeaderKey, then func(answered bool)) {
	rec := s.electionRecord(locks.Resign)
	rec.Key, rec.Revision = key.GetKey(), key.GetRev()
	s.say(s.Lease, "resigns %s of revision %d", rec.Key, rec.Revision)
	q := &v3electionpb.ResignRequest{Leader: key}
	s.Calls.Invoke(4*time.Second, q, func(p Reply) {
		if Is[*v3electionpb.ResignResponse](p.Value) {
			rec.Outcome, rec.Return = linearizability.Answered, s.Run.Stamp()
		}
		if s.refusedAsFull(p, func() { s.Resign(key, then) }) {
			return
		}
		then(rec.Outcome == linearizability.Answered)
	})
}
