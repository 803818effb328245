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
// highest match index, which must be at least minMatch. The lower id wins a tie. It returns 0 if
// there is none, or if this member is not the leader.
func (e *Env) Successor(minMatch uint64) port.MemberID {
	if e.role != Leader {
		return 0
	}
	var best port.MemberID
	var bestMatch uint64
	e.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if port.MemberID(id) == e.config.ID || pr.IsLearner || !pr.RecentActive ||
			pr.Match < minMatch {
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
func (e *Env) MatchIndex(member port.MemberID) (index uint64) {
	e.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if port.MemberID(id) == member {
			index = pr.Match
		}
	})
	return index
}

// RaftHardState returns Raft's current hard state. Raft assumes that it is durable once all storage
// messages so far are written.
func (e *Env) RaftHardState() wal.HardState {
	s := e.raft.BasicStatus()
	return wal.HardState{Term: s.GetTerm(), Vote: s.GetVote(), Commit: s.GetCommit()}
}

// RaftConfState returns the voters and learners that Raft tracks.
func (e *Env) RaftConfState() *raftpb.ConfState {
	var members []statemachine.MemberInfo
	e.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		members = append(members, statemachine.MemberInfo{ID: id, Learner: pr.IsLearner})
	})
	return ConfStateOf(members)
}
