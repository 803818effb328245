package raftlog

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
)

// responseDedup drops redundant responses. When only the commit index has advanced, Raft
// acknowledges the end of its log again, to the leader and to itself. These are two of the eight
// messages of a put, and they cost another fsync if a write is still in flight.
//
// If the first acknowledgement is lost, the leader probes again after the next heartbeat. That
// probe has the same commit index, so its response is not dropped.
type responseDedup struct {
	// last is the term and vote of the newest hard state.
	last struct{ term, vote uint64 }
	// acked is the last index that was acknowledged to the leader of that term, or will be
	// once it is durable.
	acked uint64
}

var markDuplicateAckDropped = mark.New("an acknowledgement is not repeated for a new commit index")

// filter returns the responses of a MsgStorageAppend, except for the redundant ones. It must be
// called for every such message.
func (d *responseDedup) filter(msg *raftpb.Message) []*raftpb.Message {
	// Raft sets the term if any part of the hard state has changed.
	onlyCommit := msg.Term != nil && len(msg.GetEntries()) == 0 && msg.GetSnapshot() == nil
	if msg.Term != nil && (msg.GetTerm() != d.last.term || msg.GetVote() != d.last.vote) {
		d.last.term = msg.GetTerm()
		d.last.vote = msg.GetVote()
		d.acked = 0
		onlyCommit = false
	}
	return slices.DeleteFunc(msg.GetResponses(), func(resp *raftpb.Message) bool {
		switch {
		case resp.GetType() == raftpb.MsgStorageAppendResp:
			return onlyCommit
		case resp.GetType() != raftpb.MsgAppResp || resp.GetReject():
			return false
		case resp.GetTerm() != d.last.term:
			return false
		case onlyCommit && resp.GetIndex() == d.acked:
			markDuplicateAckDropped.Hit()
			return true
		}
		d.acked = resp.GetIndex()
		return false
	})
}
