package core

import (
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// LogEntry is an entry of the log.
type LogEntry struct {
	Index, Term uint64
	Data        []byte // empty for raft's own entries
}

// StateMark names a state: the entry that was applied last, and the state hash. Members that applied the same entries have the same marks.
type StateMark struct{ Index, Hash uint64 }

// Configuration is who the members are after an entry of the log, as the state has it and as raft has it. The two say the same.
type Configuration struct {
	Index            uint64
	Members          []statemachine.MemberInfo
	Voters, Learners []uint64
}

// Observer is told what a member does: the simulator's checkers and the metrics listen here. Calls are made within turns, except where a
// member is being opened; they must not call the member.
type Observer interface {
	// Writing is told of the entries from first to last when a write of them to the log begins, and again when they are durable.
	Writing(first, last uint64, durable bool)
	// Committed is told of each entry of the log when it is about to be applied, in order.
	Committed(e LogEntry)
	// PutOff is told in between of the places of that entry's requests that have done nothing, and
	// will come again: see statemachine.ErrPutOff.
	PutOff(index uint64, places []int)
	// Applied is told of the state once the entry is applied.
	Applied(s StateMark)
	// RoleChanged is told of each change of the member's standing.
	RoleChanged(s Standing)
	// Installed is told of the state with which a snapshot from another member replaced this member's.
	Installed(s StateMark)
	// Reconfigured is told who the members are once a change of them is applied, or has come with a snapshot: this member's own, from which it starts, or another's.
	Reconfigured(c Configuration)
	// CatchingUp is told when this leader begins to send a follower what memory no longer holds of the log: a snapshot, or old entries.
	CatchingUp(follower port.MemberID, snapshot bool)
	// SnapshotSent is told of the end of a snapshot's transfer: the follower has it, or the transfer was given up.
	SnapshotSent(follower port.MemberID, there bool)
	// Cleaned is told of files of values when what is needed of them has been copied to another one.
	Cleaned(files []uint32)
	// Damaged is told of damage that was found on the disk while the member runs. Mended: the member has written anew what was damaged in that file.
	Damaged(file string, offset int64, mended bool)
	// Failed is told once, when the member can't go on: a disk that failed, ErrRemoved, ErrBootstrapped, ErrDataLost, ErrDiffers or ErrUndecided. It does nothing any more from then on.
	Failed(err error)
}

// Ignore is an Observer that ignores all it is told. Embed it to observe only some things.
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
