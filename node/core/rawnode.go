package core

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
)

// RawNode is the writable handle on the member's Raft node. Env.Raft is the read-only one.
// Components share one RawNode, since the node inside is replaced when an uninitialized member has
// written its first entries.
type RawNode struct{ *raft.RawNode }

// StepLocal steps Raft with a message that this member has generated. It panics if Raft rejects the
// message, unless the reason is that its sender was removed from the cluster meanwhile.
func (r *RawNode) StepLocal(msg *raftpb.Message) {
	if err := r.Step(msg); err != nil && !errors.Is(err, raft.ErrStepPeerNotFound) {
		panic(fmt.Sprintf("node: raft refuses its own %v: %v", msg.GetType(), err))
	}
}

// StartElection makes this member campaign. It logs a warning if Raft refuses.
func (r *RawNode) StartElection(logger port.Logger) {
	if err := r.Campaign(); err != nil {
		logger.Log(port.Warn, "raft refused to campaign", "error", err)
	}
}

// TransferLeadership starts a leadership transfer.
func (r *RawNode) TransferLeadership(to port.MemberID) { r.TransferLeader(uint64(to)) }

// StepDown makes a leader a follower in the same term, unless it is the only voter. Raft has no
// call for this. But each quorum check marks all followers as inactive, so the second of two fails.
func (r *RawNode) StepDown() {
	for range 2 {
		r.StepLocal(&raftpb.Message{
			Type: raftpb.MsgCheckQuorum.Enum(),
			From: new(raft.LocalAppendThread), // Step accepts a local message only from such a sender
		})
	}
}

// RequestReadIndex starts a ReadIndex request. The resulting ReadState carries context.
func (r *RawNode) RequestReadIndex(context []byte) { r.ReadIndex(context) }

// SnapshotSent reports the outcome of a snapshot transfer to Raft.
func (r *RawNode) SnapshotSent(to port.MemberID, status raft.SnapshotStatus) {
	r.ReportSnapshot(uint64(to), status)
}
