package node

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// Tail is the end of a member's log, for those who show it.
type Tail struct {
	// Last is the index of the last entry. All up to Durable are synced.
	Last, Durable uint64
	// Terms are those of the entries that end with Last; 0: the log has no such entry.
	Terms [8]uint64
	// UnsyncedBytes is the size of the entries after Durable.
	UnsyncedBytes int
}

// Tail returns the end of the log. Call it within a turn.
func (m *Member) Tail() Tail {
	t := Tail{Last: m.log.LastIndex(), Durable: min(m.log.LastIndex(), m.log.SyncedIndex())}
	n := uint64(len(t.Terms))
	for i := range min(n, t.Last) {
		t.Terms[n-1-i] = m.TermOf(t.Last - i)
	}
	for e := range m.log.Unsynced {
		t.UnsyncedBytes += len(e.GetData())
	}
	return t
}

// TermOf returns the term of an entry in raft's log, durable or not; 0 where the log does not have
// it. Call it after a turn.
func (m *Member) TermOf(index uint64) uint64 { return m.log.TermOf(index) }

// Progress is where raft stands in a member, for who checks it.
type Progress struct {
	wal.HardState
	// Last is the index of the last entry.
	Last uint64
	// OpenChanges counts the changes of the members that are durable, and not known to be committed.
	OpenChanges int
	// Departing counts the removed members that have had no farewell.
	Departing int
}

// CommitIndex returns raft's commit index. Call it after a turn.
func (m *Member) CommitIndex() uint64 { return m.env.RaftHardState().Commit }

// Progress asks raft. Call it after a turn, or after Open: then it says what the disk has.
func (m *Member) Progress() Progress {
	p := Progress{HardState: m.env.RaftHardState(), Last: m.log.LastIndex(), Departing: len(m.machine.Departing())}
	p.OpenChanges = m.log.ConfChanges(m.log.DurableHardState().GetCommit(), p.Last)
	return p
}

// Matches says up to which entry each member has the log durable. Only the leader knows: for others
// it is nil. Call it within a turn.
func (m *Member) Matches() map[port.MemberID]uint64 {
	if !m.env.IsLeader() {
		return nil
	}
	matches := map[port.MemberID]uint64{}
	m.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		matches[port.MemberID(id)] = pr.Match
	})
	return matches
}
