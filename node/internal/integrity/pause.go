package integrity

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// ErrUndecided halts a member when an entry of an old format depends on a value that no member can
// read. The member does not guess the result of the entry. Its data is unchanged.
var ErrUndecided = errors.New("an entry of the log depends on a value that is lost")

// MaxPauseTicks is how long a member stays paused while no value arrives. Peers that have not
// responded by then may be lost for good, and cannot be removed during the pause.
const MaxPauseTicks = 600

// Pause suspends a member while it fetches damaged values that its next entry depends on.
//
// This requires both a damaged disk and an entry without a read set, as in formats before 10. That
// is so rare that the member simply stops participating: Raft gets no peer messages or ticks, and
// no Ready is handled. To its peers the member is briefly down. Queued WAL writes still finish, so
// that the member can stop; they may advance a leader's commit index.
type Pause struct {
	core.NopTask
	env     *core.Env
	mending *ValueRepair
	apply   func(entries []*raftpb.Entry, responses []*raftpb.Message)

	damage    []*statemachine.ValueError // the awaited values
	entries   []*raftpb.Entry            // the blocked entry and those after it
	responses []*raftpb.Message          // delivered once all entries are applied
	ticks     int                        // since the pause began or a value last arrived
}

// NewPause returns the task that pauses a member. apply resumes the application of entries.
func NewPause(
	c *core.Env, repair *ValueRepair, apply func([]*raftpb.Entry, []*raftpb.Message),
) *Pause {
	return &Pause{env: c, mending: repair, apply: apply}
}

var markStandstill = mark.Staged(
	"a member stands still, as an entry without findings depends on a damaged value")

// MustWait reports whether e must wait for damaged values before it is applied. It need not if no
// peer has the values or the pause has timed out: the branches that e takes may not read them.
func (s *Pause) MustWait(e *statemachine.Envelope) bool {
	overdue := s.ticks >= MaxPauseTicks
	s.ticks = 0
	if overdue {
		return false
	}
	s.damage = slices.DeleteFunc(s.env.Machine().ReadAhead(e), s.mending.lost)
	markStandstill.HitIf(len(s.damage) > 0)
	return len(s.damage) > 0
}

// Hold pauses the member after MustWait, with the entries and responses that remain.
func (s *Pause) Hold(entries []*raftpb.Entry, responses []*raftpb.Message) {
	s.entries = entries
	s.responses = responses
}

// Active reports whether the member is paused.
func (s *Pause) Active() bool { return s.entries != nil }

// Drops reports whether a peer message of this kind must be dropped. A paused member still handles
// lease renewals, because leases continue to expire.
func (s *Pause) Drops(kind byte) bool {
	return s.Active() && kind != wire.KindValue && kind != wire.KindLease
}

// Tick resumes the member once every awaited value is repaired or lost, or after MaxPauseTicks.
func (s *Pause) Tick(port.Instant) {
	if !s.Active() || s.env.Err() != nil || s.env.Stopping() {
		return
	}
	before := len(s.damage)
	s.damage = slices.DeleteFunc(s.damage, func(v *statemachine.ValueError) bool {
		return !s.mending.asksFor(v) || s.mending.lost(v)
	})
	s.ticks++
	if len(s.damage) < before {
		s.ticks = 0
	}
	if len(s.damage) == 0 || s.ticks >= MaxPauseTicks {
		entries := s.entries
		responses := s.responses
		s.damage = nil
		s.entries = nil
		s.responses = nil
		s.apply(entries, responses)
	}
}

// Halt halts the member after an entry has needed a lost value. The state is known up to revision.
func (s *Pause) Halt(lost *statemachine.ValueError, revision int64) {
	if s.mending.goneOn(lost) {
		// A peer has the state after the entry, so only this member needs repair.
		s.env.Halt(fmt.Errorf("%w: %w, and the others have gone on: %w",
			ErrDiffers, ErrUndecided, lost))
		return
	}
	first := ""
	if silent := s.mending.silent(lost); len(silent) > 0 {
		first = fmt.Sprintf("Members %v did not respond, and may have it: if possible, start one "+
			"of them, then restart this member. ", silent)
	}
	s.env.Halt(fmt.Errorf("%w: %w. %sThe state up to revision %d is known. To create a new "+
		"cluster from it: `detcdutl restore --from DATA-DIR --data-dir NEW-DIR --to-revision "+
		"%[4]d --drop-lost-keys` (see docs/disaster-recovery.md#salvage-a-damaged-member)",
		ErrUndecided, lost, first, revision))
}
