package request

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/node/port"
)

// A leader may answer a read round once a majority was in its term after the round had begun: then
// no later leader was elected before it. Raft finds that out by a round of heartbeats. But the
// follower that asks is a witness, too: its raft drops an answer of an older term. So where that
// follower and the leader are a majority, as in a cluster of three, no heartbeat is needed. The
// read takes one round trip and two messages, in place of two and six.

var markReadByPair = mark.New("a leader answers a follower's read at once, as both are a majority")

// AnswerReadIndex answers a follower's question for the index of a read round, if that needs no other
// member. Else it says false.
func (r *Reads) AnswerReadIndex(from port.MemberID, question *raftpb.Message) bool {
	if !r.env.IsLeaderIn(r.env.Term()) || !r.majorityWith(from) {
		return false
	}
	if !r.env.AppliedOwnTerm() {
		return false // it may not know yet how far the log was committed
	}
	markReadByPair.Hit()
	answer := &raftpb.Message{
		Type: raftpb.MsgReadIndexResp.Enum(), To: question.From, From: question.To,
		Term: new(r.env.Term()), Index: new(r.env.Raft().BasicStatus().GetCommit()), Entries: question.Entries,
	}
	r.ports.Network.Send(from, wire.RaftClass(answer), wire.EncodeRaft(answer))
	return true
}

// majorityWith says whether this member and another one are a majority of the voters.
func (r *Reads) majorityWith(other port.MemberID) bool {
	voters := r.env.ConfState().GetVoters()
	if len(voters) > 3 || len(r.env.ConfState().GetVotersOutgoing()) > 0 {
		return false
	}
	return slices.Contains(voters, uint64(r.env.ID())) && slices.Contains(voters, uint64(other))
}
