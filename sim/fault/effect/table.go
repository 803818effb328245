// Package effect owns the reversible faults of a simulated world: partitions, slow disks, pauses.
//
// A fault starts effects, and gets a handle. It never sets or resets the world itself. The state of
// a link or disk is recomputed from all its active effects, so overlapping faults compose, and the
// end of one never ends another. Irreversible faults belong to package damage.
//
// Concurrency: none. A table runs on the goroutine of its world.
package effect

import (
	"slices"
	"time"

	"github.com/detcd/detcd/sim/world"
)

// Kind is the type of an effect.
type Kind int

// The kinds of effects.
const (
	Down Kind = iota
	Paused
	SlowDisk
	SlowLane
	StalledLane
	FullDisk
	FailingDisk
	CutLink
	LossyLink
	NoisyLink
	SlowLink
	Undialable
	global
)

// Target is the part of the world that an effect changes. Effects with equal targets compose.
type Target struct {
	Kind Kind
	// Host is nil for a global effect. Peer is the receiving end of a link, or nil.
	Host, Peer *world.Host
	// Part distinguishes targets of one kind: a lane's index, a disk or a message class.
	Part any
}

// Table holds the active effects of a world, and the timers of its faults.
type Table struct {
	world *world.World
	// baseline is the condition of a link without effects.
	baseline *world.LinkConditions
	active   []*effect // in the order of their start
	history  []*effect // also those that have ended
	// generation grows at each Freeze, which cancels the timers of earlier generations.
	generation int
}

type effect struct {
	Target
	table *Table
	value any
	// until is 0 while it is active.
	since, until time.Duration
	// update recomputes the target's state from its active effects.
	update func()
}

// New returns a table without effects. It reads and writes baseline.
func New(w *world.World, baseline *world.LinkConditions) *Table {
	return &Table{world: w, baseline: baseline}
}

// start adds an effect. set receives the values of all effects on the target, whenever they change.
func start[T any](t *Table, target Target, value T, set func(values []T)) Handle {
	e := &effect{Target: target, table: t, value: value, since: t.world.Now()}
	e.update = func() {
		var values []T
		for _, other := range t.active {
			if other.Target == target {
				values = append(values, other.value.(T))
			}
		}
		set(values)
	}
	t.active = append(t.active, e)
	t.history = append(t.history, e)
	e.update()
	return Handle{e}
}

// Handle is a set of effects that end together. Handles can be joined with append.
type Handle []*effect

// Release ends the effects that are still active.
func (h Handle) Release() {
	for _, e := range h {
		if i := slices.Index(e.table.active, e); i >= 0 {
			e.table.active = slices.Delete(e.table.active, i, i+1)
			e.until = max(e.table.world.Now(), 1)
			e.update()
		}
	}
}

// For releases the effects after d, unless the table is frozen first.
func (h Handle) For(d time.Duration) {
	if len(h) > 0 {
		h[0].table.After(d, h.Release)
	}
}

// After schedules the next step of a fault. Freeze cancels it.
func (t *Table) After(d time.Duration, step func()) {
	generation := t.generation
	t.world.After(d, world.Fault, func() {
		if t.generation == generation {
			step()
		}
	})
}

// Freeze cancels all timers, which makes the active effects permanent.
func (t *Table) Freeze() { t.generation++ }

// Heal releases the effects on these hosts and on the links between them, and the global ones.
func (t *Table) Heal(hosts []*world.Host) {
	healed := func(h *world.Host) bool { return h == nil || slices.Contains(hosts, h) }
	for _, e := range slices.Clone(t.active) {
		if healed(e.Host) && healed(e.Peer) {
			Handle{e}.Release()
		}
	}
}

// On returns the targets of the active effects on a host and its links.
func (t *Table) On(h *world.Host) (targets []Target) {
	for _, e := range t.active {
		if e.Host == h || e.Peer == h {
			targets = append(targets, e.Target)
		}
	}
	return targets
}

// Has reports whether a host has an effect of one of these kinds.
func (t *Table) Has(h *world.Host, kinds ...Kind) bool {
	return slices.ContainsFunc(t.On(h),
		func(e Target) bool { return slices.Contains(kinds, e.Kind) })
}

// Span is an effect, with its setting and its start.
type Span struct {
	Target
	Value any
	Since time.Duration
}

// ActiveAt returns the effects that were active at a time. That includes those which end then, as
// a failed run heals its faults at the instant of the failure.
func (t *Table) ActiveAt(at time.Duration) []Span { return t.ActiveWithin(at, at) }

// ActiveWithin returns the effects that were active at any time of an interval.
func (t *Table) ActiveWithin(from, to time.Duration) (spans []Span) {
	for _, e := range t.history {
		if e.since <= to && (e.until == 0 || e.until >= from) {
			spans = append(spans, Span{e.Target, e.value, e.since})
		}
	}
	return spans
}
