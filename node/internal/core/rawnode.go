package core

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
)

// The core lets each part read raft and the state machine, and change neither (package readonly). A
// part that has to change one of them lists it in its struct: as a whole with one of the two types
// below, or as a function where it needs one thing only. The part's own field hides the core's, so
// "raft" and "machine" mean the same in all parts.

// RawNode is the member's raft, with the methods that step it. A newborn's is made anew when its
// log has begun: see Member.startRaft.
type RawNode struct{ *raft.RawNode }

// StepLocal steps raft with a message of this member's own. Raft refuses those of a member that was
// removed meanwhile.
func (r *RawNode) StepLocal(msg *raftpb.Message) {
	if err := r.Step(msg); err != nil && !errors.Is(err, raft.ErrStepPeerNotFound) {
		panic(fmt.Sprintf("node: raft refuses its own %v: %v", msg.GetType(), err))
	}
}

// StartElection has this member stand for election.
func (r *RawNode) StartElection(logger port.Logger) {
	if err := r.Campaign(); err != nil {
		logger.Log(port.Warn, "raft refused to campaign", "error", err)
	}
}

// TransferLeadership has raft begin to hand leadership over.
func (r *RawNode) TransferLeadership(to port.MemberID) { r.TransferLeader(uint64(to)) }

// RequestReadIndex has raft find out how far a linearizable read has to see. Its answer names the context.
func (r *RawNode) RequestReadIndex(context []byte) { r.ReadIndex(context) }

// SnapshotSent tells raft how the way of a snapshot has ended.
func (r *RawNode) SnapshotSent(to port.MemberID, status raft.SnapshotStatus) {
	r.ReportSnapshot(uint64(to), status)
}
