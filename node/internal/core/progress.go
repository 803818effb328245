package core

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// Successor is the member that is best placed to lead next, of those that have the log durable up to an entry at least. 0: there is none, or this member does not lead.
func (c *Env) Successor(least uint64) port.MemberID {
	if c.role != Leader {
		return 0
	}
	var best port.MemberID
	var bestMatch uint64
	c.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if port.MemberID(id) == c.config.ID || pr.IsLearner || !pr.RecentActive || pr.Match < least {
			return
		}
		if pr.Match > bestMatch || pr.Match == bestMatch && port.MemberID(id) < best {
			best, bestMatch = port.MemberID(id), pr.Match
		}
	})
	return best
}

// MatchIndex is up to where a member has the log durable, as the leader knows. This member leads.
func (c *Env) MatchIndex(member port.MemberID) (index uint64) {
	c.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if port.MemberID(id) == member {
			index = pr.Match
		}
	})
	return index
}

// RaftHardState is what raft takes to be on the disk once all that it has handed over is written.
func (c *Env) RaftHardState() wal.HardState {
	s := c.raft.BasicStatus()
	return wal.HardState{Term: s.GetTerm(), Vote: s.GetVote(), Commit: s.GetCommit()}
}

// RaftConfState asks raft whom it counts.
func (c *Env) RaftConfState() *raftpb.ConfState {
	var members []statemachine.MemberInfo
	c.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		members = append(members, statemachine.MemberInfo{ID: id, Learner: pr.IsLearner})
	})
	return ConfStateOf(members)
}
