package readonly

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// Raft is what raft tells of itself. It belongs to the member's turns.
type Raft struct{ node *raft.RawNode }

// RaftOf returns the reading side of raft.
func RaftOf(n *raft.RawNode) Raft { return Raft{n} }

// BasicStatus returns raft's term, role, leader and commit index.
func (r Raft) BasicStatus() raft.BasicStatus { return r.node.BasicStatus() }

// WithProgress shows how far a leader knows each member to be.
func (r Raft) WithProgress(visit func(id uint64, typ raft.ProgressType, pr tracker.Progress)) {
	r.node.WithProgress(visit)
}
