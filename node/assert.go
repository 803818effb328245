package node

import (
	"bytes"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// This file has the invariants that cost next to nothing, and so are checked in production, each at
// the step that would break it. They ask raft and the log, not this package's copies of what those
// hold. Nothing that another member sends, or that an earlier build has stored, can break one: so a
// panic here is a bug, and it comes before the member has told anybody something wrong.

// broken ends the process: an invariant does not hold.
func (c *core) broken(format string, args ...any) {
	panic(fmt.Sprintf("node: member %x, term %d: %s", uint64(c.config.ID), c.term,
		fmt.Sprintf(format, args...)))
}

// raftHardState is what raft takes to be on the disk once all that it has handed over is written.
func (c *core) raftHardState() wal.HardState {
	s := c.raft.BasicStatus()
	return wal.HardState{Term: s.GetTerm(), Vote: s.GetVote(), Commit: s.GetCommit()}
}

// assertHardState holds the log after a write to the hard state that raft had when the write began.
func (w *writer) assertHardState(has, owed wal.HardState) {
	if has.Term < owed.Term || has.Term == owed.Term && has.Vote != owed.Vote || has.Commit < owed.Commit {
		w.broken("a write leaves the log with the hard state %+v, and raft had handed over %+v", has, owed)
	}
}

// assertLastEntry holds the writer's last entry to raft's, which a MsgStorageAppend names.
func (w *writer) assertLastEntry(msg *raftpb.Message) {
	for _, r := range msg.GetResponses() {
		named := r.GetType() == raftpb.MsgStorageAppendResp && r.GetIndex() != 0
		if named && (r.GetIndex() != w.lastIndex || r.GetLogTerm() != w.lastTerm) {
			w.broken("the writer's log ends with entry %d of term %d, and raft's with %d of term %d",
				w.lastIndex, w.lastTerm, r.GetIndex(), r.GetLogTerm())
		}
	}
}

// assertDurable holds a vote or an acknowledgement that is about to leave to what is durable. One
// of an earlier term is overruled by the later term on the disk.
func (m *Member) assertDurable(msg *raftpb.Message) {
	durable, kept := m.writer.durable, false
	switch kind := msg.GetType(); {
	case kind == raftpb.MsgVote:
		kept = durable.GetVote() == msg.GetFrom()
	case kind == raftpb.MsgVoteResp && !msg.GetReject():
		kept = durable.GetVote() == msg.GetTo()
	case kind == raftpb.MsgAppResp && !msg.GetReject():
		kept = m.entries.last() >= msg.GetIndex()
	default:
		return
	}
	if durable.GetTerm() < msg.GetTerm() || durable.GetTerm() == msg.GetTerm() && !kept {
		m.broken("%v of term %d for entry %d leaves for %x; durable are %v and the entries up to %d",
			msg.GetType(), msg.GetTerm(), msg.GetIndex(), msg.GetTo(), durable, m.entries.last())
	}
}

// assertNoSnapshotWaits is called before an entry is applied. Raft takes a snapshot's configuration
// when it is stepped, and the state is replaced only when the log records the snapshot.
func (m *Member) assertNoSnapshotWaits(index uint64) {
	if m.writer.installing() {
		m.broken("entry %d is applied while a snapshot that raft has taken waits for the log", index)
	}
}

// assertStateIsWhole is called before raft may ask for a snapshot in the midst of an entry. The
// configuration that the state holds for snapshots must be that of its members by then.
func (m *Member) assertStateIsWhole() {
	if members := m.machine.Members(); !bytes.Equal(m.machine.ConfState(), EncodeConfState(configurationOf(members))) {
		m.broken("raft is called while the state has the members %v, and another configuration", members)
	}
}

// assertRaftHasTheMembers holds raft's configuration to the state's members.
func (m *Member) assertRaftHasTheMembers() {
	if has, want := m.raftConfiguration(), configurationOf(m.machine.Members()); !proto.Equal(has, want) {
		m.broken("raft's configuration is {%v}, and the state's members are {%v}", has, want)
	}
}

// assertFilesAreKept is called with the state whose files are looked after from now on.
func (v *valueFiles) assertFilesAreKept(machine *statemachine.Machine) {
	for _, number := range machine.Files() {
		if !v.files.Reaches(number, machine.FileUse(number).End) {
			v.broken("a received state needs %s, which is gone", values.Name(number))
		}
	}
}

// CheckCalls returns an error where a call of this turn has applied entries and not published them.
// The calls that follow take what is published for all that was applied. It is for tests and the
// simulator, which call it before EndTurn.
func (m *Member) CheckCalls() error {
	applied, _ := m.machine.Applied()
	if published, _ := m.served.Load().view.Applied(); published != applied && !m.replaced && m.failed == nil {
		return fmt.Errorf("a call has applied entry %d, and entry %d is published", applied, published)
	}
	return nil
}
