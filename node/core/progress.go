package core

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Successor returns the best target for a leadership transfer: of the voters that have responded
// within an election timeout, the one with the highest match index, which must be at least
// minMatch. The later response wins a tie, and then the lower id. It returns 0 if there is none, or
// if this member is not the leader.
//
// Raft's RecentActive would not do: each quorum check clears it for all followers.
func (e *Env) Successor(minMatch uint64) port.MemberID {
	if all := e.Successors(); len(all) > 0 && e.MatchIndex(all[0]) >= minMatch {
		return all[0]
	}
	return 0
}

// Successors returns all targets that Successor chooses from, the best one first.
func (e *Env) Successors() (all []port.MemberID) {
	if e.role != Leader {
		return nil
	}
	e.raft.WithProgress(func(peer uint64, _ raft.ProgressType, pr tracker.Progress) {
		responseTick, responded := e.respondedAt[port.MemberID(peer)]
		if responded && e.ticks-responseTick <= e.config.ElectionTicks &&
			!pr.IsLearner && pr.Match > 0 {
			all = append(all, port.MemberID(peer))
		}
	})
	slices.SortStableFunc(all, func(a, b port.MemberID) int {
		return cmp.Or(cmp.Compare(e.MatchIndex(b), e.MatchIndex(a)),
			cmp.Compare(e.respondedAt[b], e.respondedAt[a]))
	})
	return all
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
	var members []logentry.MemberInfo
	e.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		members = append(members, logentry.MemberInfo{ID: id, Learner: pr.IsLearner})
	})
	return ConfStateOf(members)
}
