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

// ErrUndecided is what a member fails with when an entry of an older format depends on a value that
// no member can read. It does not guess what the entry did. Its data is as it was.
var ErrUndecided = errors.New("an entry of the log depends on a value that is lost")

// Pause holds a member while other members are asked for values that its next entry depends on.
//
// That takes an entry without findings, as formats before 10 have them, and a damaged disk. It is so
// rare that the member simply takes no part meanwhile: raft gets no peer message and no tick, and
// hands over nothing. To the others it is down for a moment. Queued WAL writes still finish, so that
// the member can stop; they may advance a leader's commit index.
type Pause struct {
	env *core.Env
	core.NopTask
	mending *ValueRepair
	// apply is Member.applyEntries.
	apply func(entries []*raftpb.Entry, responses []*raftpb.Message)

	damage    []*statemachine.ValueError // that is waited for
	entries   []*raftpb.Entry            // to be applied, from the one that has the damage on
	responses []*raftpb.Message          // once all are applied
	ticks     int                        // since it began, or since a value came last
}

// NewPause returns the task that pauses a member. apply resumes the application of entries.
func NewPause(
	c *core.Env, repair *ValueRepair, apply func([]*raftpb.Entry, []*raftpb.Message),
) *Pause {
	return &Pause{env: c, mending: repair, apply: apply}
}

// Hold pauses the member after MustWait, with the entries and responses that remain.
func (s *Pause) Hold(entries []*raftpb.Entry, responses []*raftpb.Message) {
	s.entries = entries
	s.responses = responses
}

// Active says whether the member stands still.
func (s *Pause) Active() bool { return s.entries != nil }

// Drops says whether a peer's message is ignored. Renewals are not, because leases go on expiring.
func (s *Pause) Drops(kind byte) bool {
	return s.Active() && kind != wire.KindValue && kind != wire.KindLease
}

var markStandstill = mark.Staged("a member stands still, as an entry without findings depends on a damaged value")

// MaxPauseTicks is how long a member stands still while no value comes. Those that have not
// answered by then may be gone for good, and nobody can remove them meanwhile.
const MaxPauseTicks = 600

// MustWait says whether an envelope has to wait. Where nobody has a value, or nobody has sent it in
// time, it goes on: the branches that are taken may not need it.
func (s *Pause) MustWait(e *statemachine.Envelope) bool {
	overdue := s.ticks >= MaxPauseTicks
	if s.ticks = 0; overdue {
		return false
	}
	s.damage = slices.DeleteFunc(s.env.Machine().ReadAhead(e), s.mending.lost)
	markStandstill.HitIf(len(s.damage) > 0)
	return len(s.damage) > 0
}

// Tick goes on when each value has come or is lost, or when it is of no use to wait any longer.
func (s *Pause) Tick(port.Instant) {
	if !s.Active() || s.env.Err() != nil || s.env.Stopping() {
		return
	}
	before := len(s.damage)
	s.damage = slices.DeleteFunc(s.damage, func(v *statemachine.ValueError) bool {
		return !s.mending.asksFor(v) || s.mending.lost(v)
	})
	if s.ticks++; len(s.damage) < before {
		s.ticks = 0
	}
	if len(s.damage) == 0 || s.ticks >= MaxPauseTicks {
		entries, responses := s.entries, s.responses
		s.damage, s.entries, s.responses = nil, nil, nil
		s.apply(entries, responses)
	}
}

// Halt ends the member after an entry that has needed a lost value. Up to a revision all is known.
func (s *Pause) Halt(lost *statemachine.ValueError, revision int64) {
	if s.mending.goneOn(lost) {
		// Another member has the state that follows, so only this one is to be repaired.
		s.env.Halt(fmt.Errorf("%w: %w, and the others have gone on: %w", ErrDiffers, ErrUndecided, lost))
		return
	}
	first := ""
	if silent := s.mending.silent(lost); len(silent) > 0 {
		first = fmt.Sprintf("Members %v did not respond, and may have it: if possible, start one "+
			"of them, then restart this member. ", silent)
	}
	s.env.Halt(fmt.Errorf("%w: %w. %sThe state up to revision %d is known. To create a new cluster "+
		"from it: `detcdutl restore --from DATA-DIR --data-dir NEW-DIR --to-revision %[4]d "+
		"--drop-lost-keys` (see docs/disaster-recovery.md#salvage-a-damaged-member)",
		ErrUndecided, lost, first, revision))
}
