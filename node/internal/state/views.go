package state

import (
	"fmt"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

// Machine is the member's state machine, with the methods that apply entries, compact and
// repair values. A received snapshot replaces what it holds: see views.setMachine.
type Machine struct{ *statemachine.Machine }

// Views is what a member shows of its state: the published view, which any goroutine may read, and the hub of those who watch it change.
type Views struct {
	env     *core.Env
	owner   *core.Owner
	machine *Machine // published here, and replaced by a received one
	hub     watch.Hub
	// compacting is told before each compaction that was not refused.
	compacting func()
	// served is what any goroutine may read: the newest view, and whether it may be served as linearizable at once.
	served atomic.Pointer[served]
	// unpublished: the machine was changed since the view was made.
	unpublished bool
	// replaced: a received snapshot took the machine's place since the view was made.
	replaced bool
}

type served struct {
	view  *statemachine.View
	local bool
}

// New returns the views of a member without a state. beforeCompaction is called before each
// compaction that will take effect.
func New(owner *core.Owner, machine *Machine, beforeCompaction func()) *Views {
	s := &Views{env: &owner.Env, owner: owner, machine: machine, compacting: beforeCompaction}
	s.hub.AttachEvents = s.env.Config().Limits.AttachEvents
	return s
}

// SetMachine makes a state this member's.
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

// UpdateConfState derives raft's configuration from the state's members.
func (s *Views) UpdateConfState() {
	s.owner.SetConfState(core.ConfStateOf(s.machine.Members()))
	s.machine.SetConfState(core.EncodeConfState(s.env.ConfState()))
}

// Invalidate records that the state machine has changed, so that Publish creates a new view.
func (s *Views) Invalidate() { s.unpublished = true }

// ResetWatchers records that the next view does not continue the history that watchers have seen.
func (s *Views) ResetWatchers() { s.replaced = true }

// Publish makes a view of all that was applied what readers get from now on.
func (s *Views) Publish() {
	old, local := s.served.Load(), s.answersAlone()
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

// TryLinearize does what Linearize does if this member can tell at once: one that is alone, leads, and has
// applied an entry of its term, has applied whatever was acknowledged. The view is pinned; the caller
// releases it. Any goroutine may call it.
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

// AcquireView returns a pinned view of the newest state that this member knows of, which may be old. The caller releases it. Any
// goroutine may call it.
func (s *Views) AcquireView() *statemachine.View {
	for {
		if v := s.served.Load().view; v.Acquire() {
			return v
		}
	}
}

// Watch returns the hub that knows who waits for which events. It belongs to the member's turns.
func (s *Views) Watch() *watch.Hub { return &s.hub }

// Sizes are the bytes that the published view says are stored, and those that are, counted anew. It walks the whole state: it is for the
// simulator. Call it after a turn.
func (s *Views) Sizes() (published, stored int64) {
	published, _ = s.served.Load().view.Sizes()
	return published, s.machine.Recount()
}

// CheckPublished returns an error if an applied entry is not published yet.
func (s *Views) CheckPublished() error {
	applied, _ := s.machine.Applied()
	published, _ := s.Published().Applied()
	if published != applied && !s.replaced && s.env.Err() == nil {
		return fmt.Errorf("a call has applied entry %d, and entry %d is published", applied, published)
	}
	return nil
}

// answersAlone says whether the published view is linearizable by itself: this member is the only one and
// leads, and an entry of its term is applied, so whatever anybody has seen is applied, too. Another member
// can take part only after this one has applied the change that lets it in, and from then on this is false.
// That holds for a learner, too. It may have applied, and shown, what waits here for values from the disk.
func (s *Views) answersAlone() bool {
	if s.env.Role() != core.Leader || s.env.Err() != nil || s.env.Stopping() || !s.env.Alone() ||
		s.machine.Following().Phase.Follows() {
		return false
	}
	return s.env.AppliedOwnTerm()
}

// lookAhead has the hub look at what this turn has applied so far, before a compaction hides it. The compaction may be in the same batch, or
// one of many that a follower catches up with. Watches that nothing of it concerns would else end with the others: nobody could tell them
// apart later.
func (s *Views) lookAhead() {
	if s.served.Load() != nil && !s.replaced {
		s.hub.Look(s.machine.Changes, s.machine.Revision())
	}
}
