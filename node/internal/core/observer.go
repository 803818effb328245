package core

import (
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// LogEntry is an entry of the Raft log.
type LogEntry struct {
	Index, Term uint64
	Data        []byte // empty for Raft's own entries
}

// StateMark identifies a state by its applied index and its hash. Members that have applied the
// same entries have equal marks.
type StateMark struct{ Index, Hash uint64 }

// Configuration is the membership after the entry at Index. Members comes from the state machine,
// Voters and Learners from Raft. The two must agree.
type Configuration struct {
	Index            uint64
	Members          []statemachine.MemberInfo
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
	// PutOff is called between Committed and Applied with the positions of the entry's requests
	// that had a conflict. They had no effect, and will be retried. See statemachine.ErrPutOff.
	PutOff(index uint64, positions []int)
	// Applied is called after each entry is applied.
	Applied(s StateMark)
	// RoleChanged is called when the term, the leader or the role changes.
	RoleChanged(s Standing)
	// Installed is called when a snapshot from a peer has replaced this member's state.
	Installed(s StateMark)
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

// Ignore is an Observer that does nothing. Embed it to observe only some events.
type Ignore struct{}

var _ Observer = Ignore{}

// Writing implements Observer.
func (Ignore) Writing(uint64, uint64, bool) {}

// Committed implements Observer.
func (Ignore) Committed(LogEntry) {}

// PutOff implements Observer.
func (Ignore) PutOff(uint64, []int) {}

// Applied implements Observer.
func (Ignore) Applied(StateMark) {}

// RoleChanged implements Observer.
func (Ignore) RoleChanged(Standing) {}

// Installed implements Observer.
func (Ignore) Installed(StateMark) {}

// Reconfigured implements Observer.
func (Ignore) Reconfigured(Configuration) {}

// CatchingUp implements Observer.
func (Ignore) CatchingUp(port.MemberID, bool) {}

// SnapshotSent implements Observer.
func (Ignore) SnapshotSent(port.MemberID, bool) {}

// Cleaned implements Observer.
func (Ignore) Cleaned([]uint32) {}

// Damaged implements Observer.
func (Ignore) Damaged(string, int64, bool) {}

// Failed implements Observer.
func (Ignore) Failed(error) {}
