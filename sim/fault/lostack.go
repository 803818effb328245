package fault

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
)

var markAckLost = mark.New("a member loses its power when it has just acknowledged an entry")

// lostAck is a follower that loses its power right after it has acknowledged an entry. The leader counts on it, commits the entry, and dies too. Those who are left
// have not heard of the entry: only the follower's disk knows it.
type lostAck struct {
	run      *Injector
	chance   *prng.Source
	leader   *cluster.Seat
	follower *cluster.Seat
	unaware  []*cluster.Seat // do not hear of entries
	// gone: the follower has acknowledged an entry, and those who have it are heard no more.
	gone bool
}

// lostAcks have a follower crash right after it has acknowledged an entry, and the leader soon after that.
func lostAcks(r *Injector, f *strike) bool {
	whenUndisturbed(r, func() { strikeLostAck(r, f) })
	return true
}

func strikeLostAck(r *Injector, f *strike) {
	chance := f.course("lost acknowledgement")
	a := &lostAck{run: r, chance: chance, leader: r.Leader()}
	voters := r.Voters()
	n := chance.Intn(len(voters))
	for i := range voters {
		switch s := voters[(n+i)%len(voters)]; {
		case s == a.leader:
		case a.follower == nil:
			a.follower = s
		case len(a.unaware) < len(voters)/2:
			a.unaware = append(a.unaware, s)
		}
	}
	r.Story.Say("%s is to crash once it has acknowledged an entry, and then %s, who leads", a.follower.Name, a.leader.Name)
	slowDown(a.follower, chance)
	r.keepsLetter = a.keeps
	r.After(2*time.Second, func() {
		if !a.gone {
			a.end()
		}
	})
}

func (a *lostAck) end() {
	a.follower.Host.SetSlowness(100)
	a.run.keepsLetter = nil
}

// keeps says whether a message is kept.
func (a *lostAck) keeps(l letter) bool {
	isUnaware := false
	for _, s := range a.unaware {
		isUnaware = isUnaware || l.isFor(s)
	}
	switch {
	case l.from() == a.leader:
		return a.gone || isUnaware && l.GetType() == raftpb.MsgApp
	case l.from() == a.follower:
		if leader := a.leader.Process; !a.gone && leader != nil && l.GetType() == raftpb.MsgAppResp && !l.GetReject() && l.isFor(a.leader) &&
			l.GetIndex() > leader.Member.Status().Committed {
			a.gone = true
			a.crash()
		}
		return false
	}
	for _, s := range a.unaware {
		if l.from() == s {
			return false
		}
	}
	return a.gone && !l.isFor(a.leader) // of five members, one more has the entry: it is silent, too
}

// crash has the follower lose its power in a moment, and the leader once it can have heard the follower. The leader stays away until the others had time to elect another.
func (a *lostAck) crash() {
	r, wait := a.run, time.Duration(0)
	if a.chance.Permille(500) {
		wait = a.chance.Duration(0, 10*time.Millisecond)
	}
	election := time.Duration(r.Setup.Node.ElectionTicks) * r.Setup.Node.TickInterval
	a.lose(a.follower, wait, a.chance.Duration(0, 100*time.Millisecond), markAckLost.Hit)
	a.lose(a.leader, r.Setup.Fair.DelayMost+a.chance.Duration(0, 30*time.Millisecond), 5*election, func() {})
	r.After(5*election, a.end)
}

// lose has a member lose its power after a time, and start again when it was away.
func (a *lostAck) lose(s *cluster.Seat, after, away time.Duration, done func()) {
	life := s.Process
	a.run.After(after, func() {
		if s.Process != life || a.run.Healed {
			return
		}
		a.run.Story.Highlight("%s loses power just after an entry is acknowledged", s.Name)
		s.Crash(true)
		s.Host.SetSlowness(100)
		s.StartAfter(away)
		done()
	})
}
