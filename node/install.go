package node

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/transfer"
)

// prepareInstall returns a function that installs the snapshot in msg, or nil if msg has none.
func (m *Member) prepareInstall(msg *raftpb.Message) func() {
	if msg.GetSnapshot() == nil {
		return nil
	}
	meta := msg.GetSnapshot().GetMetadata()
	received := m.storage.Transfers().Take(meta.GetIndex(), meta.GetTerm())
	m.formats.NoteSnapshot(received.Machine.Format(), meta.GetIndex())
	return func() { m.install(received) }
}

var (
	markInstallCompacting = mark.Staged("a follower installs a snapshot while a compaction is under way")
	markInstallReading    = mark.New("a follower installs a snapshot while clients wait to read")
	markInstallProposing  = mark.New("a follower installs a snapshot while proposals are pending")
	markInstallWatched    = mark.New("a follower installs a snapshot while clients watch")
)

// install replaces the state with a received snapshot, which the WAL already records.
func (m *Member) install(received *transfer.Arrived) {
	if received.Spooled {
		m.env.Halt(core.ErrReopen)
		return
	}
	markInstallCompacting.HitIf(m.machine.CompactedTo() < m.machine.CompactRevision())
	markInstallReading.HitIf(m.reads.Pending() > 0)
	markInstallProposing.HitIf(m.proposals.Pending() > 0)
	markInstallWatched.HitIf(m.Watch().Stats().WatchedRanges > 0)
	m.storage.Install(received)
	m.assertRaftConfState()
	m.peersChanged = true
	m.formats.Announce()
	if m.proposals.StateHasOtherRun() {
		m.proposals.HaltAsStale(fmt.Sprintf("the snapshot of entry %d has requests of this member", received.Mark.Index))
		return
	}
	m.proposals.SnapshotInstalled()
	m.reportConfiguration(received.Mark.Index)
	state := core.IndexedHash{Index: received.Mark.Index, Hash: m.machine.StateHash()}
	m.ports.Observer.Installed(state)
	m.hashCheck.Record(state)
	m.env.Log(port.Info, "installed snapshot", "snapshot-index", received.Mark.Index, "bytes", received.Bytes)
}
