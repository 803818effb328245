package core

import (
	"github.com/detcd/detcd/node/port"
)

// Task is a background task of a member, such as lease expiry, snapshots or the compaction sweep.
// The member calls its tasks in a fixed order. The tasks of an uninitialized member get only ticks,
// since there is no state yet.
type Task interface {
	// BeginTerm is called when the term or the leader changes. Work for the previous leadership is
	// obsolete. Env.IsLeader reports whether this member now leads.
	BeginTerm(term uint64)
	// Tick is called once per Config.TickInterval.
	Tick(now port.Instant)
	// Stop is called when the member stops or halts. The task must respond to its waiters and
	// release its resources. Ticks may follow.
	Stop()
}

// Applier is a Task that has work in every turn. A turn visits only these tasks, so keep them few.
type Applier interface {
	Task
	// AfterApply is called near the end of each turn. The published view contains all entries up to
	// index, which may be the same as in the previous turn.
	AfterApply(index uint64)
}

// NopTask is a Task that does nothing. Embed it to implement only some methods.
type NopTask struct{}

var _ Task = NopTask{}

// BeginTerm implements Task.
func (NopTask) BeginTerm(uint64) {}

// Tick implements Task.
func (NopTask) Tick(port.Instant) {}

// Stop implements Task.
func (NopTask) Stop() {}
