package core

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// Successor returns the best target for a leadership transfer: the recently active voter with the
// highest match index, which must be at least least. The lower id wins a tie. It returns 0 if there
// is none, or if this member is not the leader.
func (c *Env) Successor(least uint64) port.MemberID {
	if c.role != Leader {
		return 0
	}
	var best port.MemberID
	var bestMatch uint64
	c.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if port.MemberID(id) == c.config.ID || pr.IsLearner || !pr.RecentActive ||
			pr.Match < least {
			return
		}
		if pr.Match > bestMatch || pr.Match == bestMatch && port.MemberID(id) < best {
			best = port.MemberID(id)
			bestMatch = pr.Match
		}
	})
	return best
}

// MatchIndex returns the last index that a member is known to have durably. It is valid only on the
// leader.
func (c *Env) MatchIndex(member port.MemberID) (index uint64) {
	c.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if port.MemberID(id) == member {
			index = pr.Match
		}
	})
	return index
}

// RaftHardState returns Raft's current hard state. Raft assumes that it is durable once all storage
// messages so far are written.
func (c *Env) RaftHardState() wal.HardState {
	s := c.raft.BasicStatus()
	return wal.HardState{Term: s.GetTerm(), Vote: s.GetVote(), Commit: s.GetCommit()}
}

// RaftConfState returns the voters and learners that Raft tracks.
func (c *Env) RaftConfState() *raftpb.ConfState {
	var members []statemachine.MemberInfo
	c.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		members = append(members, statemachine.MemberInfo{ID: id, Learner: pr.IsLearner})
	})
	return ConfStateOf(members)
}
