package node

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
)

// LogTail describes the end of a member's Raft log, for display.
type LogTail struct {
	// Last is the index of the last entry, and Durable that of the last fsynced one.
	Last, Durable uint64
	// Terms are the terms of the entries up to Last, with 0 for a missing entry.
	Terms [8]uint64
	// UnsyncedBytes is the size of the entries after Durable.
	UnsyncedBytes int
}

// LogTail returns the end of the log. Call it within a turn.
func (m *Member) LogTail() LogTail {
	t := LogTail{Last: m.log.LastIndex(), Durable: min(m.log.LastIndex(), m.log.SyncedIndex())}
	n := uint64(len(t.Terms))
	for i := range min(n, t.Last) {
		t.Terms[n-1-i] = m.TermOf(t.Last - i)
	}
	for e := range m.log.Unsynced {
		t.UnsyncedBytes += len(e.GetData())
	}
	return t
}

// TermOf returns the term of an entry in the Raft log, durable or not, or 0 if it is missing. Call
// it after a turn.
func (m *Member) TermOf(index uint64) uint64 { return m.log.TermOf(index) }

// Progress is a member's Raft state, for invariant checks.
type Progress struct {
	wal.HardState
	// Last is the index of the last entry.
	Last uint64
	// Durable is the hard state of the last finished WAL write.
	Durable wal.HardState
	// Incarnation numbers this process among those of its member.
	Incarnation uint64
	// OpenChanges counts the membership changes that are durable, but not known to be committed.
	OpenChanges int
	// Departing counts the removed members whose last entry (statemachine.DepartureDone) is not
	// applied.
	Departing int
}

// CommitIndex returns raft's commit index. Call it after a turn.
func (m *Member) CommitIndex() uint64 { return m.env.RaftHardState().Commit }

// Progress returns the Raft state. Call it after a turn, or after Open for the state on disk.
func (m *Member) Progress() Progress {
	p := Progress{HardState: m.env.RaftHardState(), Last: m.log.LastIndex(), Departing: len(m.machine.Departing())}
	hs := m.log.DurableHardState()
	p.Durable = wal.HardState{Term: hs.GetTerm(), Vote: hs.GetVote(), Commit: hs.GetCommit()}
	p.Incarnation = m.env.Incarnation()
	p.OpenChanges = m.log.ConfChanges(p.Durable.Commit, p.Last)
	return p
}

// LogFloor returns the index after which the member serves entries to followers.
func (m *Member) LogFloor() uint64 { return m.log.Floor() }

// CachedEntries returns the entries in memory. The caller must not modify them.
func (m *Member) CachedEntries() []*raftpb.Entry { return m.log.EntriesAfter(0) }

// EvictedEntries reads the entries between LogFloor and CachedEntries from the WAL. It blocks.
func (m *Member) EvictedEntries() ([]*raftpb.Entry, error) { return m.log.ReadEvicted() }

// MatchIndexes returns each member's match index, or nil if this member is not the leader. Call it
// within a turn.
func (m *Member) MatchIndexes() map[port.MemberID]uint64 {
	if !m.env.IsLeader() {
		return nil
	}
	matches := map[port.MemberID]uint64{}
	m.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		matches[port.MemberID(id)] = pr.Match
	})
	return matches
}

// FileAccounting are a member's records of its files, on which it bases retention and garbage
// collection.
type FileAccounting struct {
	// Segments are the WAL's files, oldest first. SnapshotBytes is the size of the latest snapshot.
	Segments      []wal.SegmentInfo
	SnapshotBytes int64
	// ReplayBytes is the size of the entries that a restart would apply.
	ReplayBytes int64
	// ValueFiles are the value files, and LiveBytes how much of each the state references.
	ValueFiles []values.File
	LiveBytes  []int64
	// ValuesInFiles is the running sum of LiveBytes.
	ValuesInFiles int64
}

// FileAccounting returns the records that the simulator compares with the disks. Call it while no
// lane runs a job. The files match only while none has one queued.
func (m *Member) FileAccounting() FileAccounting {
	b := FileAccounting{
		Segments:      m.log.Segments(),
		SnapshotBytes: m.log.Snapshot().Bytes,
		ReplayBytes:   m.storage.ReplayBytes(),
		ValueFiles:    m.storage.ValueFiles().List(),
		ValuesInFiles: m.machine.ValuesInFiles(),
	}
	for _, f := range b.ValueFiles {
		b.LiveBytes = append(b.LiveBytes, m.machine.FileUse(f.Number).Bytes)
	}
	return b
}

// WALSegments returns the segments of the WAL, oldest first. The caller must not modify them.
func (m *Member) WALSegments() []wal.SegmentInfo { return m.log.Segments() }

// UploadsAfter returns the index after which the next log segment of the backups begins, or 0 if
// the member uploads none.
func (m *Member) UploadsAfter() uint64 { return m.uploader.UploadsAfter() }
