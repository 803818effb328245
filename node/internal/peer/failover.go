package peer

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// Failover has followers elect a new leader soon after the leader's process has ended, and not an election timeout later.
//
// A follower that is told so forgets its leader: while it has one, it refuses every other member's request for a vote. Then the followers stand for election, one
// after the other, until there is a leader. The network may be wrong, and nothing is lost then: a majority elects a leader, and a leader asks a majority before a
// linearized read. The old leader then goes on with its next heartbeat, as the followers that still hear it refuse the vote.
type Failover struct {
	env  *core.Env
	raft *core.RawNode // forgets its leader, and campaigns
	// next is when this member may believe such a word again. A network that is wrong again and again can't cause more elections than election timeouts do.
	next port.Instant
	// spoken: since its leader has gone, or since it has waited for that, this member has said of another one that it would vote for it.
	spoken      bool
	handleReady func()
}

var (
	markSuccession = mark.New("a follower stands for election soon after its leader's process has ended")
	markForgotten  = mark.Rare("a leader that was taken for dead is heard again before anybody stands for election")
	markSpoken     = mark.Rare("a member does not stand for election yet, as it has said whom it would vote for")
	markGoneAgain  = mark.Rare("a leader's process ends soon after another one's")
)

func (f *Failover) PeerExited(peer port.MemberID) {
	s := f.raft.BasicStatus()
	if s.RaftState != raft.StateFollower || s.Lead != uint64(peer) {
		return
	}
	if now := f.env.Now(); now < f.next {
		markGoneAgain.Hit()
		return
	} else {
		f.next = now.Add(f.env.ElectionTimeout())
	}
	f.env.Log(port.Info, "the leader's process exited; an election will start soon", "leader", peer, "term", s.GetTerm())
	if err := f.raft.ForgetLeader(); err != nil {
		f.env.Log(port.Warn, "raft refused to forget the leader", "error", err)
		return
	}
	f.spoken = false
	place := f.place(peer)
	if place < 0 {
		return // a learner: it forgets the leader, as it may be asked for its vote, but does not stand
	}
	if f.env.Config().DisablePreVote {
		place *= 2 // a candidate writes its own vote down before it asks for others', and they are not to stand meanwhile
	}
	// Half a heartbeat for each: long enough for the others to notice the same, and for a candidate to have their word before the next one stands. Where the first can't be
	// elected, as its log lacks something, the second can.
	f.env.Clock().After(f.env.Config().TickInterval*time.Duration(place+1)/2, func() { f.stand(s.GetTerm()) })
}

// place is this member's among the voters that are left, from 0; negative: it does not vote. Everybody finds the same order, so no two stand at the same moment, as they might
// by chance, and then divide the votes.
func (f *Failover) place(gone port.MemberID) int {
	voters := slices.DeleteFunc(slices.Clone(f.env.ConfState().GetVoters()), func(id uint64) bool { return id == uint64(gone) })
	slices.Sort(voters)
	return slices.Index(voters, uint64(f.env.ID()))
}

// stand has this member stand for election, unless there is a leader or a new term by now. Where it has said that it would vote for another one, that one gets the time that
// an election takes first: two who stand at once divide the votes.
func (f *Failover) stand(term uint64) {
	if f.env.Err() != nil || f.env.Stopping() {
		return
	}
	f.handleReady() // the same turn may have brought the question
	s := f.raft.BasicStatus()
	switch {
	case s.GetTerm() != term || s.RaftState != raft.StateFollower:
	case s.Lead != 0:
		markForgotten.Hit()
	case f.spoken:
		markSpoken.Hit()
		f.spoken = false
		f.env.Clock().After(f.env.Config().TickInterval, func() { f.stand(term) })
	default:
		markSuccession.Hit()
		f.raft.StartElection(f.env.Logger())
	}
}

// NewFailover returns the fast failover of a member. handleReady processes Raft's Ready at once.
func NewFailover(c *core.Env, raft *core.RawNode, handleReady func()) *Failover {
	return &Failover{env: c, raft: raft, handleReady: handleReady}
}

// PreVoteGranted records that this member has granted another candidate's pre-vote.
func (f *Failover) PreVoteGranted() { f.spoken = true }
