package raftlog

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/wal"
)

// AssertDurable panics if an outgoing vote request, vote or acknowledgement is not backed by
// durable state. A message of an earlier term passes, since the durable term supersedes it.
func (w *Log) AssertDurable(msg *raftpb.Message) {
	durable := w.durable
	kept := false
	switch kind := msg.GetType(); {
	case kind == raftpb.MsgVote:
		kept = durable.GetVote() == msg.GetFrom()
	case kind == raftpb.MsgVoteResp && !msg.GetReject():
		kept = durable.GetVote() == msg.GetTo()
	case kind == raftpb.MsgAppResp && !msg.GetReject():
		kept = w.entries.last() >= msg.GetIndex()
	default:
		return
	}
	if durable.GetTerm() < msg.GetTerm() || durable.GetTerm() == msg.GetTerm() && !kept {
		w.env.Panicf("%v of term %d for entry %d leaves for %x; durable are %v and the "+
			"entries up to %d", msg.GetType(), msg.GetTerm(), msg.GetIndex(), msg.GetTo(), durable,
			w.entries.last())
	}
}

// assertHardState panics if the WAL's hard state after a write is behind the one that Raft had when
// the write began.
func (w *Log) assertHardState(has, owed wal.HardState) {
	if has.Term < owed.Term || has.Term == owed.Term && has.Vote != owed.Vote ||
		has.Commit < owed.Commit {
		w.env.Panicf("a write leaves the log with the hard state %+v, and raft had handed "+
			"over %+v", has, owed)
	}
}

// assertLastEntry panics if a MsgStorageAppend names another last entry than this log's.
func (w *Log) assertLastEntry(msg *raftpb.Message) {
	for _, r := range msg.GetResponses() {
		named := r.GetType() == raftpb.MsgStorageAppendResp && r.GetIndex() != 0
		if named && (r.GetIndex() != w.lastIndex || r.GetLogTerm() != w.lastTerm) {
			w.env.Panicf("the writer's log ends with entry %d of term %d, and raft's with %d "+
				"of term %d", w.lastIndex, w.lastTerm, r.GetIndex(), r.GetLogTerm())
		}
	}
}
