package state

import (
	"fmt"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// Machine is the writable handle on the member's state machine, which applies entries, compacts and
// repairs values. Components share one Machine, since Views.SetMachine replaces its content when a
// snapshot is installed.
type Machine struct{ *statemachine.Machine }

// Views publishes a member's state. It holds the current view, which any goroutine may read, and
// the watch registry.
type Views struct {
	env      *core.Env
	owner    *core.Owner
	machine  *Machine
	registry watch.Registry
	// beforeCompaction is called before each compaction that will take effect.
	beforeCompaction func()
	// current is the only field that other goroutines read.
	current atomic.Pointer[publishedView]
	// dirty is set if the state machine has changed since the last view.
	dirty bool
	// replaced is set if the state was replaced since the last view, for example by a snapshot.
	replaced bool
}

// publishedView is the newest view, and whether it is linearizable without a ReadIndex request.
type publishedView struct {
	view         *statemachine.View
	linearizable bool
}

// New returns the views of a member without a state. beforeCompaction is called before each
// compaction that will take effect.
func New(owner *core.Owner, machine *Machine, beforeCompaction func()) *Views {
	v := &Views{
		env:              &owner.Env,
		owner:            owner,
		machine:          machine,
		beforeCompaction: beforeCompaction,
	}
	v.registry.AttachEvents = v.env.Config().Limits.AttachEvents
	return v
}

// SetMachine makes machine this member's state. outside stores its large values.
func (v *Views) SetMachine(machine *statemachine.Machine, outside store.External) {
	v.machine.Machine = machine
	v.owner.SetMachine(machine)
	v.UpdateConfState()
	machine.SetExternal(outside)
	machine.BeforeCompaction(func() {
		v.scanBeforeCompaction()
		if v.current.Load() != nil && !v.replaced {
			v.beforeCompaction()
		}
	})
}

// UpdateConfState derives the ConfState from the state machine's member list.
func (v *Views) UpdateConfState() {
	v.owner.SetConfState(core.ConfStateOf(v.machine.Members()))
	v.machine.SetConfState(core.EncodeConfState(v.env.ConfState()))
}

// Invalidate records that the state machine has changed, so that Publish creates a new view.
func (v *Views) Invalidate() { v.dirty = true }

// ResetWatchers records that the next view does not continue the history that watchers have seen.
func (v *Views) ResetWatchers() { v.replaced = true }

// Publish makes all applied entries visible, first to readers and then to watchers. It does nothing
// while the outcome of an entry is undecided.
func (v *Views) Publish() {
	old := v.current.Load()
	linearizable := v.locallyLinearizable()
	if old != nil && !v.dirty && old.linearizable == linearizable || v.machine.Undecided() != nil {
		return
	}
	next := &publishedView{linearizable: linearizable}
	if old != nil && !v.dirty {
		next.view = old.view
		v.current.Store(next)
		return
	}
	next.view = v.machine.Publish()
	v.dirty = false
	v.current.Store(next)
	v.registry.Publish(next.view, old == nil || v.replaced)
	v.replaced = false
}

// Published returns the view that readers get now, without pinning it. Call it within a turn.
func (v *Views) Published() *statemachine.View { return v.current.Load().view }

// TryLinearize returns a linearizable view, if that needs no ReadIndex request. A leader that is
// the only member, and has applied an entry of its term, has applied every acknowledged write. The
// view is pinned, and the caller must release it. Any goroutine may call TryLinearize.
func (v *Views) TryLinearize() (*statemachine.View, bool) {
	for {
		current := v.current.Load()
		if !current.linearizable && !canaryStaleReads {
			return nil, false
		}
		if current.view.Acquire() {
			return current.view, true
		}
	}
}

// AcquireView returns this member's newest view, which may be stale. The view is pinned, and the
// caller must release it. Any goroutine may call AcquireView.
func (v *Views) AcquireView() *statemachine.View {
	for {
		if view := v.current.Load().view; view.Acquire() {
			return view
		}
	}
}

// Watch returns the watch registry. It must be used only on the event loop.
func (v *Views) Watch() *watch.Registry { return &v.registry }

// Sizes returns the stored bytes according to the published view, and according to a recount. It
// scans the whole state, and is meant for the simulator. Call it after a turn.
func (v *Views) Sizes() (published, stored int64) {
	published, _ = v.current.Load().view.Sizes()
	return published, v.machine.Recount()
}

// CheckPublished returns an error if an applied entry is not published yet.
func (v *Views) CheckPublished() error {
	applied, _ := v.machine.Applied()
	published, _ := v.Published().Applied()
	if published != applied && !v.replaced && v.env.Err() == nil {
		return fmt.Errorf("a call has applied entry %d, and entry %d is published",
			applied, published)
	}
	return nil
}

// locallyLinearizable reports whether the published view is linearizable without a ReadIndex
// request. That holds if this member is the only one, leads, and has applied an entry of its term:
// it has then applied every write that a client has seen. Another member can take part only after
// this one has applied the change that adds it, and from then on the result is false.
//
// A learner counts as another member. It may have applied and served an entry that still waits here
// for values from the disk.
func (v *Views) locallyLinearizable() bool {
	if v.env.Role() != core.Leader || v.env.Err() != nil || v.env.Stopping() ||
		!v.env.SoleMember() ||
		v.machine.Following().Phase.Follows() {
		return false
	}
	return v.env.AppliedOwnTerm()
}

// scanBeforeCompaction shows the registry the events that this turn has applied so far, before a
// compaction removes them. The compaction may be in the same batch, or one of many that a follower
// applies to catch up. Without this step, the registry could not tell which watchers the removed
// events concern, and would cancel the unaffected ones too.
func (v *Views) scanBeforeCompaction() {
	if v.current.Load() != nil && !v.replaced {
		v.registry.ScanBeforeCompaction(v.machine.Changes, v.machine.Revision())
	}
}
