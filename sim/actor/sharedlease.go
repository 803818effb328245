package actor

import (
	"fmt"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"

	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// sharedLeaseClient ("sharers" in plans) locks or campaigns with one lease in concurrent calls, at
// several members and with different timeouts. After a timeout it retries with the same lease,
// perhaps before the earlier calls have ended. It also uses stale leader keys, which must have no
// effect.
type sharedLeaseClient struct {
	*client.Session
	name    []byte // client.LockName or client.ElectionName
	pending int    // calls in flight
	records []*locks.Record
	// leader is the lease's newest leader key, or nil. staleKeys are those of ended leaderships.
	leader     *v3electionpb.LeaderKey
	staleKeys  []*v3electionpb.LeaderKey
	valueCount int
}

// addSharedLeaseClients adds competitors for the lockers and candidates of some runs.
func addSharedLeaseClients(a *Actors) {
	s := prng.New(a.Setup.Seed, "sharers")
	if enabled := s.Permille(600); !enabled {
		return
	}
	if a.Setup.Lockers > 0 {
		addSharedLeaseClient(a, 0, client.LockName)
	}
	if a.Setup.Candidates > 0 {
		addSharedLeaseClient(a, 1, client.ElectionName)
	}
}

func addSharedLeaseClient(a *Actors, i int, name []byte) {
	s := &sharedLeaseClient{Session: a.AddSession(fmt.Sprintf("sharer %d", i), client.SessionIDs+400+i), name: name}
	s.start()
}

func (s *sharedLeaseClient) start() {
	s.Run.Pause(s.Rand.Duration(0, 3*time.Second), func() {
		if s.Run.Ended() || s.Run.HistoryFull() {
			return
		}
		s.Open(func(ok bool) {
			if !ok {
				s.Client.SwitchEndpoint()
				s.start()
				return
			}
			s.round(1 + s.Rand.Intn(5))
		})
	})
}

// round makes concurrent calls, and continues with hold once all have ended.
func (s *sharedLeaseClient) round(remaining int) {
	if remaining == 0 || s.Gone || s.Run.Ended() || s.Run.HistoryFull() {
		s.endSession()
		return
	}
	s.records, s.pending = nil, 1+s.Rand.Intn(3)
	for range s.pending {
		s.Run.World.After(s.Rand.Duration(0, 500*time.Millisecond), world.Client, func() { s.acquire(remaining) })
	}
}

func (s *sharedLeaseClient) acquire(remaining int) {
	if s.Rand.Permille(400) {
		s.Calls.SwitchEndpoint()
	}
	timeout := s.Rand.Duration(50*time.Millisecond, 6*time.Second)
	rec := s.Enqueue(s.name)
	s.records = append(s.records, rec)
	onDone := func() {
		s.pending--
		if s.pending == 0 {
			s.hold(remaining)
		}
	}
	if string(s.name) == string(client.LockName) {
		s.AwaitLock(rec, timeout, onDone)
		return
	}
	s.AwaitElection(rec, s.nextValue(), timeout, func(leader *v3electionpb.LeaderKey) {
		if leader != nil {
			if s.leader != nil && s.leader.GetRev() != leader.GetRev() {
				s.staleKeys = append(s.staleKeys, s.leader)
			}
			s.leader = leader
		}
		onDone()
	})
}

func (s *sharedLeaseClient) nextValue() []byte {
	s.valueCount++
	return fmt.Appendf(nil, "sharer %d.%d", s.Client.ID, s.valueCount)
}

// hold waits, may use a stale leader key, and then releases.
func (s *sharedLeaseClient) hold(remaining int) {
	s.Run.World.After(s.Rand.Duration(0, 2*time.Second), world.Client, func() {
		if n := len(s.staleKeys); n > 0 && s.Rand.Permille(600) {
			stale := s.staleKeys[s.Rand.Intn(n)]
			if s.Rand.Permille(500) {
				s.Proclaim(stale, s.nextValue(), func(bool) { s.release(remaining) })
			} else {
				s.Resign(stale, func(bool) { s.release(remaining) })
			}
			return
		}
		s.release(remaining)
	})
}

// release unlocks or resigns if a call succeeded. The member cleans up after failed calls.
func (s *sharedLeaseClient) release(remaining int) {
	var key []byte
	for _, rec := range s.records {
		if rec.Outcome == observed.Succeeded {
			key, rec.Until = rec.Key, s.Run.Now()
		}
	}
	next := func(answered bool) {
		if !answered {
			// The release may still be in flight, and would also delete this lease's next queue
			// key, which is the same.
			s.endSession()
			return
		}
		s.round(remaining - 1)
	}
	switch leader := s.leader; {
	case key == nil:
		next(true)
	case leader != nil:
		s.leader, s.staleKeys = nil, append(s.staleKeys, leader)
		s.Resign(leader, next)
	default:
		s.Unlock(key, next)
	}
}

// endSession abandons or revokes the lease, and starts over.
func (s *sharedLeaseClient) endSession() {
	s.leader = nil
	if s.Rand.Permille(500) || s.Gone {
		s.Abandon()
		s.start()
		return
	}
	s.Revoke(s.start)
}
