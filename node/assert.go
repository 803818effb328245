package node

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/core"
)

// These assertions are cheap, so they run in production, each at the step that could violate it.
// They consult Raft and the log, not cached copies. No peer message or data of an earlier build can
// violate one. A panic here is therefore a bug, and precedes any wrong response.

// assertNoPendingSnapshot runs before an entry is applied. Raft adopts a snapshot's configuration
// as soon as it steps the message, but the state is replaced only once the WAL records the
// snapshot.
func (m *Member) assertNoPendingSnapshot(index uint64) {
	if m.log.Installing() {
		m.env.Panicf("entry %d is applied while an accepted snapshot waits for the WAL", index)
	}
}

// assertStoredConfState checks that the ConfState stored for snapshots matches the members. It runs
// before Raft may request a snapshot in the middle of an entry.
func (m *Member) assertStoredConfState() {
	if members := m.machine.Members(); !bytes.Equal(m.machine.ConfState(), core.EncodeConfState(core.ConfStateOf(members))) {
		m.env.Panicf("raft is called while the stored ConfState does not match the members %v", members)
	}
}

// assertRaftConfState checks that Raft's configuration matches the members.
func (m *Member) assertRaftConfState() {
	if got, want := m.env.RaftConfState(), core.ConfStateOf(m.machine.Members()); !proto.Equal(got, want) {
		m.env.Panicf("raft's configuration is {%v}, but the state's members are {%v}", got, want)
	}
}

// CheckCalls returns an error if a call in this turn has applied entries without publishing them.
// Later calls assume that the published view is current. Tests and the simulator call it before
// EndTurn.
func (m *Member) CheckCalls() error { return m.views.CheckPublished() }
