package node

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// ErrUndecided is what a member fails with when an entry of an older format depends on a value that
// no member can read. It does not guess what the entry did. Its data is as it was.
var ErrUndecided = errors.New("an entry of the log depends on a value that is lost")

// standstill holds a member while other members are asked for values that its next entry depends on.
//
// That takes an entry without findings, as formats before 10 have them, and a damaged disk. It is so
// rare that the member simply takes no part meanwhile: raft gets no message and no tick, and hands
// over nothing. To the others it is down for a moment. So raft never gets ahead of the state.
type standstill struct {
	*core
	idle
	mending *mending
	// apply is Member.applyEntries.
	apply func(entries []*raftpb.Entry, responses []*raftpb.Message)

	damage    []*statemachine.ValueError // that is waited for
	entries   []*raftpb.Entry            // to be applied, from the one that has the damage on
	responses []*raftpb.Message          // once all are applied
}

// on says whether the member stands still.
func (s *standstill) on() bool { return s.entries != nil }

var markStandstill = mark.Rare("a member stands still, as an entry without findings depends on a damaged value")

// begins says whether an envelope has to wait. Where nobody has a value it goes on: the branches that
// are taken may not need it.
func (s *standstill) begins(e *statemachine.Envelope) bool {
	s.damage = slices.DeleteFunc(s.machine.Damage(e), s.mending.lost)
	markStandstill.HitIf(len(s.damage) > 0)
	return len(s.damage) > 0
}

// tick goes on when each value has come, or is lost.
func (s *standstill) tick(port.Instant) {
	if !s.on() || s.failed != nil || s.stopping {
		return
	}
	s.damage = slices.DeleteFunc(s.damage, func(v *statemachine.ValueError) bool {
		return !s.mending.asksFor(v) || s.mending.lost(v)
	})
	if len(s.damage) == 0 {
		entries, responses := s.entries, s.responses
		s.entries, s.responses = nil, nil
		s.apply(entries, responses)
	}
}

// giveUp ends the member after an entry that has needed a lost value. Up to a revision all is known.
func (s *standstill) giveUp(lost error, revision int64) {
	if v := (*statemachine.ValueError)(nil); errors.As(lost, &v) && s.mending.goneOn(v) {
		// Another member has the state that follows, so only this one is to be repaired.
		s.halt(fmt.Errorf("%w: %w, and the others have gone on: %w", ErrDiffers, ErrUndecided, lost))
		return
	}
	s.halt(fmt.Errorf("%w: %w. All up to revision %d is known. To make a new cluster of that: "+
		"`detcdutl restore --from DATA-DIR --data-dir NEW-DIR --to-revision %[3]d --drop-lost-keys`",
		ErrUndecided, lost, revision))
}
