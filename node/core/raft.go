package core

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// Raft is read-only access to a RawNode. Use it only on the event loop.
type Raft struct{ node *raft.RawNode }

// RaftOf returns a read-only wrapper of n.
func RaftOf(n *raft.RawNode) Raft { return Raft{n} }

// BasicStatus returns raft's term, role, leader and commit index.
func (r Raft) BasicStatus() raft.BasicStatus { return r.node.BasicStatus() }

// WithProgress visits the replication progress of each member.
func (r Raft) WithProgress(visit func(id uint64, typ raft.ProgressType, pr tracker.Progress)) {
	r.node.WithProgress(visit)
}
