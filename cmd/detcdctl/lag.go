package main

import (
	"slices"
	"strings"

	"github.com/detcd/detcd/netio/clusterhealth"
	"github.com/detcd/detcd/node/inspectpb"
)

// lagOf returns how many entries a member has yet to apply, of those that the most advanced member
// knows to be committed. Its own commit index would not do, as that stops when it takes no entries.
// The result is nil if no member with the same Raft log is up to date or ahead of it.
func lagOf(member memberResponse, all []memberResponse, split bool) *uint64 {
	if member.err != nil {
		return nil
	}
	own := member.status
	var committed uint64
	known := false
	for _, other := range all {
		s := other.status
		if other.err != nil || s.GetHeader().GetClusterId() != own.GetHeader().GetClusterId() ||
			split && s.GetLeader() != own.GetLeader() {
			continue
		}
		committed = max(committed, s.GetRaftIndex())
		known = known || other.upToDate() || s.GetRaftIndex() > own.GetRaftIndex()
	}
	if !known {
		return nil
	}
	return new(committed - min(committed, own.GetRaftAppliedIndex()))
}

// upToDate reports whether the member is the leader or a healthy follower.
func (m *memberResponse) upToDate() bool {
	unhealthy := slices.ContainsFunc(m.activity.GetProblems(), func(p *inspectpb.Problem) bool {
		return strings.HasPrefix(p.GetText(), clusterhealth.UnhealthyPrefix)
	})
	leader := m.status.GetLeader()
	return leader != 0 && (leader == m.status.GetHeader().GetMemberId() || !unhealthy)
}
