package core

import (
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

// LogEntry is an entry of the Raft log.
type LogEntry struct {
	Index, Term uint64
	Data        []byte // empty for Raft's own entries
}

// IndexedHash identifies a state by its applied index and its hash. Members that have applied the
// same entries have equal marks.
type IndexedHash struct{ Index, Hash uint64 }

// Configuration is the membership after the entry at Index. Members comes from the state machine,
// Voters and Learners from Raft. The two must agree.
type Configuration struct {
	Index            uint64
	Members          []logentry.MemberInfo
	Voters, Learners []uint64
}

// Observer receives a member's events, for metrics and for the simulator's checkers. Its methods
// are called on the event loop, or while the member is being opened. They must not call the member.
type Observer interface {
	// Writing is called when a WAL write of the entries first to last begins, and again when they
	// are durable.
	Writing(first, last uint64, durable bool)
	// Committed is called for each entry, in log order, before it is applied.
	Committed(e LogEntry)
	// Deferred is called between Committed and Applied with the positions of the entry's requests
	// that had a conflict. They had no effect, and will be retried. See statemachine.ErrDeferred.
	Deferred(index uint64, positions []int)
	// Applied is called after each entry is applied.
	Applied(s IndexedHash)
	// RoleChanged is called when the term, the leader or the role changes.
	RoleChanged(s RaftState)
	// Installed is called when a snapshot from a peer has replaced this member's state.
	Installed(s IndexedHash)
	// Reconfigured is called after a membership change is applied, and after a snapshot is loaded
	// at startup or installed from a peer.
	Reconfigured(c Configuration)
	// CatchingUp is called when this leader begins to send a snapshot, or entries from the WAL, to
	// a follower that is behind the entries in memory.
	CatchingUp(follower port.MemberID, snapshot bool)
	// SnapshotSent is called when a snapshot transfer has succeeded or was abandoned.
	SnapshotSent(follower port.MemberID, succeeded bool)
	// Cleaned is called after the live values of these value files were copied to another file.
	Cleaned(files []uint32)
	// Damaged is called when the running member finds corruption in a file. repaired is set if the
	// member has rewritten the corrupt data.
	Damaged(file string, offset int64, repaired bool)
	// Failed is called once, when the member halts. err is a disk error, or for example ErrRemoved,
	// ErrBootstrapped, ErrDataLost, ErrDiffers or ErrUndecided. The member does nothing afterwards.
	Failed(err error)
}

// NopObserver is an Observer that does nothing. Embed it to observe only some events.
type NopObserver struct{}

var _ Observer = NopObserver{}

// Writing implements Observer.
func (NopObserver) Writing(uint64, uint64, bool) {}

// Committed implements Observer.
func (NopObserver) Committed(LogEntry) {}

// Deferred implements Observer.
func (NopObserver) Deferred(uint64, []int) {}

// Applied implements Observer.
func (NopObserver) Applied(IndexedHash) {}

// RoleChanged implements Observer.
func (NopObserver) RoleChanged(RaftState) {}

// Installed implements Observer.
func (NopObserver) Installed(IndexedHash) {}

// Reconfigured implements Observer.
func (NopObserver) Reconfigured(Configuration) {}

// CatchingUp implements Observer.
func (NopObserver) CatchingUp(port.MemberID, bool) {}

// SnapshotSent implements Observer.
func (NopObserver) SnapshotSent(port.MemberID, bool) {}

// Cleaned implements Observer.
func (NopObserver) Cleaned([]uint32) {}

// Damaged implements Observer.
func (NopObserver) Damaged(string, int64, bool) {}

// Failed implements Observer.
func (NopObserver) Failed(error) {}
