package raftlog

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
)

// repeats leaves out answers that say nothing new. When only the commit index has moved, raft
// acknowledges the end of its log once more, to the leader and to itself. That is two of the eight
// messages of a put, and one more sync where a write is still under way.
//
// The first acknowledgement may be lost. Then the leader asks again after the next heartbeat, with
// the same commit index, and gets its answer.
type repeats struct {
	// last is the newest hard state, and acknowledged the last entry that was acknowledged to a
	// leader in its term, or will be once it is durable.
	last         struct{ term, vote uint64 }
	acknowledged uint64
}

var markRepeatLeftOut = mark.New("an acknowledgement is not repeated for a new commit index")

// without returns the answers of a MsgStorageAppend that are needed. It must see each such message.
func (r *repeats) without(msg *raftpb.Message) []*raftpb.Message {
	// Raft sets the term where any part of the hard state has changed.
	onlyCommit := msg.Term != nil && len(msg.GetEntries()) == 0 && msg.GetSnapshot() == nil
	if msg.Term != nil && (msg.GetTerm() != r.last.term || msg.GetVote() != r.last.vote) {
		r.last.term, r.last.vote, r.acknowledged = msg.GetTerm(), msg.GetVote(), 0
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
