package raftlog

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
)

// repeats drops redundant responses. When only the commit index has advanced, Raft acknowledges the
// end of its log again, to the leader and to itself. These are two of the eight messages of a put,
// and they cost another fsync if a write is still in flight.
//
// If the first acknowledgement is lost, the leader probes again after the next heartbeat. That
// probe has the same commit index, so its response is not dropped.
type repeats struct {
	// last is the term and vote of the newest hard state.
	last struct{ term, vote uint64 }
	// acknowledged is the last index that was acknowledged to the leader of that term, or will be
	// once it is durable.
	acknowledged uint64
}

var markRepeatLeftOut = mark.New("an acknowledgement is not repeated for a new commit index")

// without returns the responses of a MsgStorageAppend, except for the redundant ones. It must be
// called for every such message.
func (r *repeats) without(msg *raftpb.Message) []*raftpb.Message {
	// Raft sets the term if any part of the hard state has changed.
	onlyCommit := msg.Term != nil && len(msg.GetEntries()) == 0 && msg.GetSnapshot() == nil
	if msg.Term != nil && (msg.GetTerm() != r.last.term || msg.GetVote() != r.last.vote) {
		r.last.term = msg.GetTerm()
		r.last.vote = msg.GetVote()
		r.acknowledged = 0
		onlyCommit = false
	}
	return slices.DeleteFunc(msg.GetResponses(), func(answer *raftpb.Message) bool {
		switch {
		case answer.GetType() == raftpb.MsgStorageAppendResp:
			return onlyCommit
		case answer.GetType() != raftpb.MsgAppResp || answer.GetReject():
			return false
		case answer.GetTerm() != r.last.term:
			return false
		case onlyCommit && answer.GetIndex() == r.acknowledged:
			markRepeatLeftOut.Hit()
			return true
		}
		r.acknowledged = answer.GetIndex()
		return false
	})
}
