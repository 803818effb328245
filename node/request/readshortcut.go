package request

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
)

// A leader may confirm a read once a quorum has been in its term after the read began. That proves
// that no later leader was elected before the read. Raft establishes it with a round of heartbeats.
// But the requesting follower counts towards the quorum too, because its Raft drops a response of
// an older term. So no heartbeats are needed if the leader and that follower form a quorum, as in a
// cluster of three. The read then takes one round trip and two messages, instead of two and six.

var markReadWithoutHeartbeats = mark.New(
	"a leader confirms a follower's read without heartbeats, as the two form a quorum")

// AnswerReadIndex responds to a follower's MsgReadIndex if no third member is needed to confirm the
// read. It reports whether it did.
func (r *Reads) AnswerReadIndex(from port.MemberID, req *raftpb.Message) bool {
	if !r.env.IsLeaderIn(r.env.Term()) || !r.quorumWith(from) {
		return false
	}
	if !r.env.AppliedOwnTerm() {
		return false // the commit index may still be stale
	}
	markReadWithoutHeartbeats.Hit()
	resp := &raftpb.Message{
		Type:    raftpb.MsgReadIndexResp.Enum(),
		To:      req.From,
		From:    req.To,
		Term:    new(r.env.Term()),
		Index:   new(r.env.Raft().BasicStatus().GetCommit()),
		Entries: req.Entries,
	}
	r.ports.Network.Send(from, wire.RaftClass(resp), wire.EncodeRaft(resp))
	return true
}

// quorumWith reports whether this member and another one form a quorum.
func (r *Reads) quorumWith(other port.MemberID) bool {
	voters := r.env.ConfState().GetVoters()
	if len(voters) > 3 || len(r.env.ConfState().GetVotersOutgoing()) > 0 {
		return false
	}
	return slices.Contains(voters, uint64(r.env.ID())) && slices.Contains(voters, uint64(other))
}
