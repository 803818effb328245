package node

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/internal/core"
)

// This file has the invariants that cost next to nothing, and so are checked in production, each at
// the step that would break it. They ask raft and the log, not this package's copies of what those
// hold. Nothing that another member sends, or that an earlier build has stored, can break one: so a
// panic here is a bug, and it comes before the member has told anybody something wrong.

// assertNoPendingSnapshot is called before an entry is applied. Raft takes a snapshot's configuration
// when it is stepped, and the state is replaced only when the log records the snapshot.
func (m *Member) assertNoPendingSnapshot(index uint64) {
	if m.log.Installing() {
		m.env.Panicf("entry %d is applied while a snapshot that raft has taken waits for the log", index)
	}
}

// assertStoredConfState is called before raft may ask for a snapshot in the midst of an entry. The
// configuration that the state holds for snapshots must be that of its members by then.
func (m *Member) assertStoredConfState() {
	if members := m.machine.Members(); !bytes.Equal(m.machine.ConfState(), EncodeConfState(core.ConfStateOf(members))) {
		m.env.Panicf("raft is called while the state has the members %v, and another configuration", members)
	}
}

// assertRaftConfState holds raft's configuration to the state's members.
func (m *Member) assertRaftConfState() {
	if got, want := m.env.RaftConfState(), core.ConfStateOf(m.machine.Members()); !proto.Equal(got, want) {
		m.env.Panicf("raft's configuration is {%v}, and the state's members are {%v}", got, want)
	}
}

// CheckCalls returns an error where a call of this turn has applied entries and not published them.
// The calls that follow take what is published for all that was applied. It is for tests and the
// simulator, which call it before EndTurn.
func (m *Member) CheckCalls() error { return m.views.CheckPublished() }
