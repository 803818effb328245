package actor

import (
	"fmt"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// sharer is a client whose calls share one lease. It locks, or stands for election, several times at once and at several members, and waits longer for some
// answers than for others. When it has given up it comes back with the same lease, perhaps before its former calls have ended. It uses keys of leaderships that
// are over, which must have no effect.
type sharer struct {
	*client.Session
	name    []byte // lockName or electionName
	waiting int    // calls under way
	places  []*locks.Record
	// leader is the newest leader key of its lease, nil if there is none. former are those of leaderships that are over.
	leader *v3electionpb.LeaderKey
	former []*v3electionpb.LeaderKey
	values int
}

// addSharers adds some to some of the runs that have lockers or candidates, whom they compete with.
func addSharers(r *Actors) {
	s := prng.New(r.Setup.Seed, "sharers")
	if few := s.Permille(600); !few {
		return
	}
	if r.Setup.Lockers > 0 {
		addSharer(r, 0, client.LockName)
	}
	if r.Setup.Candidates > 0 {
		addSharer(r, 1, client.ElectionName)
	}
}

func addSharer(r *Actors, i int, name []byte) {
	s := &sharer{Session: r.AddSession(fmt.Sprintf("sharer %d", i), client.SessionIDs+400+i), name: name}
	s.begin()
}

func (s *sharer) begin() {
	s.Run.World.After(s.Chance.Duration(0, 3*time.Second), world.Client, func() {
		if s.Run.Ended() || s.Run.HistoryFull() {
			return
		}
		s.Open(func(ok bool) {
			if !ok {
				s.Client.Move()
				s.begin()
				return
			}
			s.round(1 + s.Chance.Intn(5))
		})
	})
}

// round makes some calls at once, waits for the end of all, and makes use of what came of them.
func (s *sharer) round(more int) {
	if more == 0 || s.Gone || s.Run.Ended() || s.Run.HistoryFull() {
		s.end()
		return
	}
	s.places, s.waiting = nil, 1+s.Chance.Intn(3)
	for range s.waiting {
		s.Run.World.After(s.Chance.Duration(0, 500*time.Millisecond), world.Client, func() { s.call(more) })
	}
}

func (s *sharer) call(more int) {
	if s.Chance.Permille(400) {
		s.Calls.Move()
	}
	patience := s.Chance.Duration(50*time.Millisecond, 6*time.Second)
	rec := s.QueueUp(s.name)
	s.places = append(s.places, rec)
	over := func() {
		if s.waiting--; s.waiting == 0 {
			s.hold(more)
		}
	}
	if string(s.name) == string(client.LockName) {
		s.AwaitLock(rec, patience, over)
		return
	}
	s.AwaitElection(rec, s.value(), patience, func(leader *v3electionpb.LeaderKey) {
		if leader != nil {
			if s.leader != nil && s.leader.GetRev() != leader.GetRev() {
				s.former = append(s.former, s.leader)
			}
			s.leader = leader
		}
		over()
	})
}

func (s *sharer) value() []byte {
	s.values++
	return fmt.Appendf(nil, "sharer %d.%d", s.Client.ID, s.values)
}

// hold keeps what it got for a while, and gives it up.
func (s *sharer) hold(more int) {
	s.Run.World.After(s.Chance.Duration(0, 2*time.Second), world.Client, func() {
		if n := len(s.former); n > 0 && s.Chance.Permille(600) {
			outdated := s.former[s.Chance.Intn(n)]
			if s.Chance.Permille(500) {
				s.Proclaim(outdated, s.value(), func(bool) { s.release(more) })
			} else {
				s.Resign(outdated, func(bool) { s.release(more) })
			}
			return
		}
		s.release(more)
	})
}

// release gives up what it got. What it did not get is given back by itself.
func (s *sharer) release(more int) {
	var key []byte
	for _, rec := range s.places {
		if rec.Outcome == linearizability.Answered {
			key, rec.Until = rec.Key, s.Run.Now()
		}
	}
	next := func(answered bool) {
		if !answered {
			// It may still be under way. It would take away the next place of this lease as well, which has the same key.
			s.end()
			return
		}
		s.round(more - 1)
	}
	switch leader := s.leader; {
	case key == nil:
		next(true)
	case leader != nil:
		s.leader, s.former = nil, append(s.former, leader)
		s.Resign(leader, next)
	default:
		s.Unlock(key, next)
	}
}

// end leaves the lease to its end, or ends it, and begins with another.
func (s *sharer) end() {
	s.leader = nil
	if s.Chance.Permille(500) || s.Gone {
		s.Abandon()
		s.begin()
		return
	}
	s.Revoke(s.begin)
}
