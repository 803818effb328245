package node

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/detcd/detcd/node/port"
)

// Matches says up to which entry each member has the log durable. Only the leader knows: for others
// it is nil. Call it within a turn.
func (m *Member) Matches() map[port.MemberID]uint64 {
	if !m.env.IsLeader() {
		return nil
	}
	all := map[port.MemberID]uint64{}
	m.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		all[port.MemberID(id)] = pr.Match
	})
	return all
}
