package integrity

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// ErrUndecided halts a member when an entry of an old format depends on a value that no member can
// read. The member does not guess the result of the entry. Its data is unchanged.
var ErrUndecided = errors.New("an entry of the log depends on a value that is lost")

// MaxPauseTicks is how long a member stays paused while no value arrives. Peers that have not
// responded by then may be lost for good, and cannot be removed during the pause.
const MaxPauseTicks = 600

// Pause suspends a member while it fetches damaged values that its next entry depends on.
//
// This requires both a damaged disk and an entry without a read set, as before data format 10. That
// is so rare that the member simply stops participating: Raft gets no peer messages or ticks, and
// no Ready is handled. To its peers the member is briefly down. Queued WAL writes still finish, so
// that the member can stop; they may advance a leader's commit index.
type Pause struct {
	core.NopTask
	env    *core.Env
	repair *ValueRepair
	apply  func(entries []*raftpb.Entry, responses []*raftpb.Message)

	damage    []*store.ValueError // the awaited values
	entries   []*raftpb.Entry     // the blocked entry and those after it
	responses []*raftpb.Message   // delivered once all entries are applied
	ticks     int                 // since the pause began or a value last arrived
}

// NewPause returns the task that pauses a member. apply resumes the application of entries.
func NewPause(
	env *core.Env, repair *ValueRepair, apply func([]*raftpb.Entry, []*raftpb.Message),
) *Pause {
	return &Pause{env: env, repair: repair, apply: apply}
}

var markPaused = mark.Staged(
	"a member pauses because an entry without a read set depends on a damaged value")

// MustWait reports whether e must wait for damaged values before it is applied. It need not if no
// peer has the values or the pause has timed out: the branches that e takes may not read them.
func (p *Pause) MustWait(e *logentry.Proposal) bool {
	overdue := p.ticks >= MaxPauseTicks
	p.ticks = 0
	if overdue {
		return false
	}
	p.damage = slices.DeleteFunc(p.env.Machine().ReadAhead(e), p.repair.isLost)
	markPaused.HitIf(len(p.damage) > 0)
	return len(p.damage) > 0
}

// Hold pauses the member after MustWait, with the entries and responses that remain.
func (p *Pause) Hold(entries []*raftpb.Entry, responses []*raftpb.Message) {
	p.entries = entries
	p.responses = responses
}

// Active reports whether the member is paused.
func (p *Pause) Active() bool { return p.entries != nil }

// Drops reports whether a peer message of this kind must be dropped. A paused member still handles
// lease renewals, because leases continue to expire.
func (p *Pause) Drops(kind byte) bool {
	return p.Active() && kind != wire.KindValue && kind != wire.KindLease
}

// Tick resumes the member once every awaited value is repaired or lost, or after MaxPauseTicks.
func (p *Pause) Tick(port.Instant) {
	if !p.Active() || p.env.Err() != nil || p.env.Stopping() {
		return
	}
	before := len(p.damage)
	p.damage = slices.DeleteFunc(p.damage, func(v *store.ValueError) bool {
		return !p.repair.needsRepair(v) || p.repair.isLost(v)
	})
	p.ticks++
	if len(p.damage) < before {
		p.ticks = 0
	}
	if len(p.damage) == 0 || p.ticks >= MaxPauseTicks {
		entries := p.entries
		responses := p.responses
		p.damage = nil
		p.entries = nil
		p.responses = nil
		p.apply(entries, responses)
	}
}

// Halt halts the member after an entry has needed a lost value. The state is known up to revision.
func (p *Pause) Halt(lostValue *store.ValueError, revision int64) {
	if p.repair.compactedByPeer(lostValue) {
		// A peer has the state after the entry, so only this member needs repair.
		p.env.Halt(fmt.Errorf("%w: %w, and the others have gone on: %w",
			ErrDiffers, ErrUndecided, lostValue))
		return
	}
	advice := ""
	if silent := p.repair.silentPeers(lostValue); len(silent) > 0 {
		advice = fmt.Sprintf("Members %v did not respond, and may have it: if possible, start one "+
			"of them, then restart this member. ", silent)
	}
	p.env.Halt(fmt.Errorf("%w: %w. %sThe state up to revision %d is known. To create a new "+
		"cluster from it: `detcdutl restore --from DATA-DIR --data-dir NEW-DIR --to-revision "+
		"%[4]d --drop-lost-keys` (see docs/disaster-recovery.md#salvage-a-damaged-member)",
		ErrUndecided, lostValue, advice, revision))
}
