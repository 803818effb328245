package state

import (
	"fmt"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

// Machine is the writable handle on the member's state machine, which applies entries, compacts and
// repairs values. Components share one Machine, since Views.SetMachine replaces its content when a
// snapshot is installed.
type Machine struct{ *statemachine.Machine }

// Views publishes a member's state. It holds the current view, which any goroutine may read, and
// the watch hub.
type Views struct {
	env     *core.Env
	owner   *core.Owner
	machine *Machine
	hub     watch.Hub
	// compacting is called before each compaction that will take effect.
	compacting func()
	// served is the only field that other goroutines read.
	served atomic.Pointer[served]
	// unpublished is set if the state machine has changed since the last view.
	unpublished bool
	// replaced is set if the state was replaced since the last view, for example by a snapshot.
	replaced bool
}

// served is the newest view, and whether it is linearizable without a ReadIndex request.
type served struct {
	view  *statemachine.View
	local bool
}

// New returns the views of a member without a state. beforeCompaction is called before each
// compaction that will take effect.
func New(owner *core.Owner, machine *Machine, beforeCompaction func()) *Views {
	s := &Views{
		env:        &owner.Env,
		owner:      owner,
		machine:    machine,
		compacting: beforeCompaction,
	}
	s.hub.AttachEvents = s.env.Config().Limits.AttachEvents
	return s
}

// SetMachine makes machine this member's state. outside stores its large values.
func (s *Views) SetMachine(machine *statemachine.Machine, outside statemachine.Outside) {
	s.machine.Machine = machine
	s.owner.SetMachine(machine)
	s.UpdateConfState()
	machine.KeepOutside(outside)
	machine.BeforeCompaction(func() {
		s.lookAhead()
		if s.served.Load() != nil && !s.replaced {
			s.compacting()
		}
	})
}

// UpdateConfState derives the ConfState from the state machine's member list.
func (s *Views) UpdateConfState() {
	s.owner.SetConfState(core.ConfStateOf(s.machine.Members()))
	s.machine.SetConfState(core.EncodeConfState(s.env.ConfState()))
}

// Invalidate records that the state machine has changed, so that Publish creates a new view.
func (s *Views) Invalidate() { s.unpublished = true }

// ResetWatchers records that the next view does not continue the history that watchers have seen.
func (s *Views) ResetWatchers() { s.replaced = true }

// Publish makes all applied entries visible, first to readers and then to watchers. It does nothing
// while the outcome of an entry is undecided.
func (s *Views) Publish() {
	old := s.served.Load()
	local := s.answersAlone()
	if old != nil && !s.unpublished && old.local == local || s.machine.Undecided() != nil {
		return
	}
	next := &served{local: local}
	if old != nil && !s.unpublished {
		next.view = old.view
		s.served.Store(next)
		return
	}
	next.view = s.machine.Publish()
	s.unpublished = false
	s.served.Store(next)
	s.hub.Publish(next.view, old == nil || s.replaced)
	s.replaced = false
}

// Published returns the view that readers get now, without pinning it. Call it within a turn.
func (s *Views) Published() *statemachine.View { return s.served.Load().view }

// TryLinearize returns a linearizable view, if that needs no ReadIndex request. A leader that is
// the only member, and has applied an entry of its term, has applied every acknowledged write. The
// view is pinned, and the caller must release it. Any goroutine may call TryLinearize.
func (s *Views) TryLinearize() (*statemachine.View, bool) {
	for {
		now := s.served.Load()
		if !now.local && !canaryStaleReads {
			return nil, false
		}
		if now.view.Acquire() {
			return now.view, true
		}
	}
}

// AcquireView returns this member's newest view, which may be stale. The view is pinned, and the
// caller must release it. Any goroutine may call AcquireView.
func (s *Views) AcquireView() *statemachine.View {
	for {
		if v := s.served.Load().view; v.Acquire() {
			return v
		}
	}
}

// Watch returns the watch hub. It must be used only on the event loop.
func (s *Views) Watch() *watch.Hub { return &s.hub }

// Sizes returns the stored bytes according to the published view, and according to a recount. It
// scans the whole state, and is meant for the simulator. Call it after a turn.
func (s *Views) Sizes() (published, stored int64) {
	published, _ = s.served.Load().view.Sizes()
	return published, s.machine.Recount()
}

// CheckPublished returns an error if an applied entry is not published yet.
func (s *Views) CheckPublished() error {
	applied, _ := s.machine.Applied()
	published, _ := s.Published().Applied()
	if published != applied && !s.replaced && s.env.Err() == nil {
		return fmt.Errorf("a call has applied entry %d, and entry %d is published",
			applied, published)
	}
	return nil
}

// answersAlone reports whether the published view is linearizable without a ReadIndex request. That
// holds if this member is the only one, leads, and has applied an entry of its term: it has then
// applied every write that a client has seen. Another member can take part only after this one has
// applied the change that adds it, and from then on the result is false.
//
// A learner counts as another member. It may have applied and served an entry that still waits here
// for values from the disk.
func (s *Views) answersAlone() bool {
	if s.env.Role() != core.Leader || s.env.Err() != nil || s.env.Stopping() || !s.env.Alone() ||
		s.machine.Following().Phase.Follows() {
		return false
	}
	return s.env.AppliedOwnTerm()
}

// lookAhead shows the hub the events that this turn has applied so far, before a compaction removes
// them. The compaction may be in the same batch, or one of many that a follower applies to catch
// up. Without this step, the hub could not tell which watchers the removed events concern, and
// would cancel the unaffected ones too.
func (s *Views) lookAhead() {
	if s.served.Load() != nil && !s.replaced {
		s.hub.Look(s.machine.Changes, s.machine.Revision())
	}
}
