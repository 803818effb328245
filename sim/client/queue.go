package client

import (
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/world"
)

// electionGroup is the key group of elections.
const electionGroup = "e"

// ElectionName is the election in which all candidates campaign.
var ElectionName = []byte(electionGroup + "/leader")

// LockGroup is the key group of the lock and the key that it guards.
const LockGroup = "k"

// LockName is the lock that all clients contend for, and GuardedKey the key that it guards.
var (
	LockName   = []byte(LockGroup + "/lock")
	GuardedKey = []byte(LockGroup + "/guarded")
)

// Locks and elections are both queues, so a campaign also has a locks.Record.

// Enqueue records that the session requests a lock, or campaigns, with its lease.
func (s *Session) Enqueue(name []byte) *locks.Record {
	r := s.Run
	rec := &locks.Record{Client: s.Client.ID, Name: name, Lease: s.Lease, Call: r.Stamp(), Return: observed.Never, SentAt: r.Now(), EndedAt: leases.Forever,
		Until: leases.Forever}
	r.Locks = append(r.Locks, rec)
	return rec
}

// AwaitLock calls Lock, and stores the outcome in rec.
func (s *Session) AwaitLock(rec *locks.Record, timeout time.Duration, done func()) {
	r := s.Run
	s.logAcquire(rec)
	q := &v3lockpb.LockRequest{Name: rec.Name, Lease: rec.Lease.ID}
	s.waitInQueue(rec, timeout, q, func(reply Reply) {
		if resp, ok := reply.Value.(*v3lockpb.LockResponse); ok {
			r.Counts.Locked++
			s.recordAcquired(rec, resp.GetKey())
		} else {
			s.recordFailure(rec, reply, "mutex: session is expired")
		}
		done()
	})
}

// AwaitElection calls Campaign. leader is nil if the session was not elected.
func (s *Session) AwaitElection(rec *locks.Record, value []byte, timeout time.Duration, done func(leader *v3electionpb.LeaderKey)) {
	r, campaign := s.Run, s.newElectionRecord(locks.Campaign)
	campaign.Value = value
	s.logAcquire(rec)
	q := &v3electionpb.CampaignRequest{Name: rec.Name, Lease: rec.Lease.ID, Value: value}
	s.waitInQueue(rec, timeout, q, func(reply Reply) {
		resp, ok := reply.Value.(*v3electionpb.CampaignResponse)
		if !ok {
			s.recordFailure(rec, reply, "election: not leader")
			done(nil)
			return
		}
		r.Counts.Elected++
		leader := resp.GetLeader()
		s.recordAcquired(rec, leader.GetKey())
		rec.Revision = leader.GetRev()
		campaign.Outcome, campaign.Return, campaign.Key, campaign.Revision = observed.Succeeded, rec.Return, leader.GetKey(), leader.GetRev()
		done(leader)
	})
}

func (s *Session) logAcquire(rec *locks.Record) {
	s.logf(rec.Lease, "sends %s a request for %s with lease %x", s.Calls.At.Name, rec.Name, rec.Lease.ID)
}

// waitInQueue makes a call that waits for other clients. If it is cancelled, the member must delete
// its queue key.
func (s *Session) waitInQueue(rec *locks.Record, timeout time.Duration, q proto.Message, done func(Reply)) {
	call := s.Calls.Prepare(timeout, q, done)
	call.waitsForClients = true
	call.lock = rec
	call.onCancel = func() {
		s.logf(rec.Lease, "stops waiting for %s, requested at %s, and %s sees the cancellation", rec.Name, observed.FormatTime(rec.Call), call.To.Name)
	}
	call.Planned(q)
	call.Dispatch()
}

func (s *Session) recordAcquired(rec *locks.Record, key []byte) {
	r := s.Run
	rec.Outcome, rec.Key, rec.From, rec.EndedAt, rec.Return = observed.Succeeded, key, r.Now(), r.Now(), r.Stamp()
	s.logf(rec.Lease, "acquires %s, requested at %s: %s", rec.Name, observed.FormatTime(rec.Call), rec.Key)
}

// recordFailure records a failed acquisition. goneText is the error for a deleted queue key.
func (s *Session) recordFailure(rec *locks.Record, reply Reply, goneText string) {
	s.logf(rec.Lease, "fails to acquire %s, requested at %s: %v", rec.Name, observed.FormatTime(rec.Call), OutcomeText(reply))
	rec.EndedAt = s.Run.Now()
	if HasMessage(reply.Value, goneText) {
		rec.Outcome, rec.Return = observed.Rejected, s.Run.Stamp()
	}
}

// Unlock releases a lock. answered reports whether a member confirmed that.
func (s *Session) Unlock(key []byte, done func(answered bool)) {
	s.logf(s.Lease, "unlocks %s", key)
	q := &v3lockpb.UnlockRequest{Key: key}
	s.Calls.Invoke(2*time.Second, q, func(reply Reply) {
		if !s.retryIfRefused(reply, func() { s.Unlock(key, done) }) {
			done(Is[*v3lockpb.UnlockResponse](reply.Value))
		}
	})
}

// retryIfRefused schedules retry and returns true if a release was refused with "too many
// requests", or needs a new login. Otherwise the queue key would stay until its lease expires.
func (s *Session) retryIfRefused(reply Reply, retry func()) bool {
	err, _ := reply.Value.(error)
	refused := isAnyOf(err, rpctypes.ErrGRPCRequestTooManyRequests) ||
		s.Run.FaultFree.On &&
			isAnyOf(err, rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCUserEmpty)
	if refused {
		s.Run.World.After(50*time.Millisecond, world.Client, retry)
	}
	return refused
}

func (s *Session) newElectionRecord(kind locks.ElectionKind) *locks.ElectionRecord {
	rec := &locks.ElectionRecord{Kind: kind, Client: s.Client.ID, Name: ElectionName, Call: s.Run.Stamp(), Return: observed.Never}
	s.Run.Elections = append(s.Run.Elections, rec)
	return rec
}

// Proclaim sets the leader's value. refused reports that key no longer names the leader.
func (s *Session) Proclaim(key *v3electionpb.LeaderKey, value []byte, done func(refused bool)) {
	rec := s.newElectionRecord(locks.Proclaim)
	rec.Key, rec.Revision, rec.Value = key.GetKey(), key.GetRev(), value
	s.logf(s.Lease, "proclaims %s with %s of revision %d", rec.Value, rec.Key, rec.Revision)
	q := &v3electionpb.ProclaimRequest{Leader: key, Value: value}
	s.Calls.Invoke(4*time.Second, q, func(reply Reply) {
		refused := HasMessage(reply.Value, "election: not leader")
		s.logf(s.Lease, "receives the result of proclaiming %s: %v", rec.Value, OutcomeText(reply))
		switch {
		case Is[*v3electionpb.ProclaimResponse](reply.Value):
			rec.Outcome, rec.Return = observed.Succeeded, s.Run.Stamp()
		case refused:
			rec.Outcome, rec.Return = observed.Rejected, s.Run.Stamp()
		}
		done(refused)
	})
}

// Resign ends a leadership, if key still names it. answered reports whether a member confirmed
// that.
func (s *Session) Resign(key *v3electionpb.LeaderKey, done func(answered bool)) {
	rec := s.newElectionRecord(locks.Resign)
	rec.Key, rec.Revision = key.GetKey(), key.GetRev()
	s.logf(s.Lease, "resigns %s of revision %d", rec.Key, rec.Revision)
	q := &v3electionpb.ResignRequest{Leader: key}
	s.Calls.Invoke(4*time.Second, q, func(reply Reply) {
		if Is[*v3electionpb.ResignResponse](reply.Value) {
			rec.Outcome, rec.Return = observed.Succeeded, s.Run.Stamp()
		}
		if s.retryIfRefused(reply, func() { s.Resign(key, done) }) {
			return
		}
		done(rec.Outcome == observed.Succeeded)
	})
}
