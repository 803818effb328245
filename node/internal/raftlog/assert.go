package raftlog

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/wal"
)

// AssertDurable holds a vote or an acknowledgement that is about to leave to what is durable. One
// of an earlier term is overruled by the later term on the disk.
func (w *Log) AssertDurable(msg *raftpb.Message) {
	durable, kept := w.durable, false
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
		w.env.Panicf("%v of term %d for entry %d leaves for %x; durable are %v and the entries up to %d",
			msg.GetType(), msg.GetTerm(), msg.GetIndex(), msg.GetTo(), durable, w.entries.last())
	}
}

// assertHardState holds the log after a write to the hard state that raft had when the write began.
func (w *Log) assertHardState(has, owed wal.HardState) {
	if has.Term < owed.Term || has.Term == owed.Term && has.Vote != owed.Vote || has.Commit < owed.Commit {
		w.env.Panicf("a write leaves the log with the hard state %+v, and raft had handed over %+v", has, owed)
	}
}

// assertLastEntry holds the writer's last entry to raft's, which a MsgStorageAppend names.
func (w *Log) assertLastEntry(msg *raftpb.Message) {
	for _, r := range msg.GetResponses() {
		named := r.GetType() == raftpb.MsgStorageAppendResp && r.GetIndex() != 0
		if named && (r.GetIndex() != w.lastIndex || r.GetLogTerm() != w.lastTerm) {
			w.env.Panicf("the writer's log ends with entry %d of term %d, and raft's with %d of term %d",
				w.lastIndex, w.lastTerm, r.GetIndex(), r.GetLogTerm())
		}
	}
}
