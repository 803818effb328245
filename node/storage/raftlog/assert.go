package raftlog

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/storage/wal"
)

// AssertDurable panics if an outgoing vote request, vote or acknowledgement is not backed by
// durable state. A message of an earlier term passes, since the durable term supersedes it.
func (l *Log) AssertDurable(msg *raftpb.Message) {
	durable := l.durable
	backed := false
	switch kind := msg.GetType(); {
	case kind == raftpb.MsgVote:
		backed = durable.GetVote() == msg.GetFrom()
	case kind == raftpb.MsgVoteResp && !msg.GetReject():
		backed = durable.GetVote() == msg.GetTo()
	case kind == raftpb.MsgAppResp && !msg.GetReject():
		backed = l.durableLast >= msg.GetIndex()
	default:
		return
	}
	if durable.GetTerm() < msg.GetTerm() || durable.GetTerm() == msg.GetTerm() && !backed {
		l.env.Panicf("%v of term %d for entry %d is sent to %x, but only %v and the "+
			"entries up to %d are durable",
			msg.GetType(), msg.GetTerm(), msg.GetIndex(), msg.GetTo(), durable, l.durableLast)
	}
}

// assertHardState panics if the WAL's hard state after a write is behind the one that Raft had when
// the write began.
func (l *Log) assertHardState(got, want wal.HardState) {
	if got.Term < want.Term || got.Term == want.Term && got.Vote != want.Vote ||
		got.Commit < want.Commit {
		l.env.Panicf("a write leaves the log with the hard state %+v, and raft had handed "+
			"over %+v", got, want)
	}
}

// assertLastEntry panics if a MsgStorageAppend names another last entry than this log's.
func (l *Log) assertLastEntry(msg *raftpb.Message) {
	for _, r := range msg.GetResponses() {
		hasIndex := r.GetType() == raftpb.MsgStorageAppendResp && r.GetIndex() != 0
		if hasIndex && (r.GetIndex() != l.lastIndex || r.GetLogTerm() != l.lastTerm) {
			l.env.Panicf("the log ends with entry %d of term %d, and raft's with %d "+
				"of term %d", l.lastIndex, l.lastTerm, r.GetIndex(), r.GetLogTerm())
		}
	}
}
