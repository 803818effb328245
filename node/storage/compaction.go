package storage

import (
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/state"
)

// compactionSweep is the task that performs physical compaction: it frees the memory of compacted
// revisions in small steps, between other work.
type compactionSweep struct {
	core.NopTask
	env     *core.Env
	ports   *Ports
	machine *state.Machine
	views   *state.Views

	paused  bool // the pause between two steps has not ended
	waiters []compactionWaiter
	logged  int64 // the revision of the last compaction that was logged as finished
	stopped bool

	// running is set from the first step of a compaction, at began, until its last. removed counts
	// the versions that those steps have removed.
	running bool
	began   port.Instant
	removed uint64
	// replayed is the compact revision of an earlier process, which is not reported again.
	replayed int64
	// replayEnd is the last index of the log at the start, or 0 once that entry has been applied.
	replayEnd uint64
}

// compactionWaiter is a client that waits for a physical compaction to finish.
type compactionWaiter struct {
	revision int64
	done     func()
	ticks    int // the ticks during which no step could make progress
}

// AfterApply performs one step. If work remains, a timer causes another turn soon. A step changes
// the sizes of the state, so a new view is published in the same turn.
func (c *compactionSweep) AfterApply(uint64) {
	if c.replayEnd > 0 {
		c.replayed = c.machine.CompactRevision()
		if applied, _ := c.machine.Applied(); applied >= c.replayEnd {
			c.replayEnd = 0
		}
	}
	if c.paused {
		return
	}
	if !c.running && c.machine.CompactedTo() < c.machine.CompactRevision() {
		c.running = true
		c.began = c.env.Now()
		c.removed = 0
	}
	dropped := c.machine.Dropped()
	c.paused = c.machine.CompactStep(c.env.Config().Limits.CompactEvents)
	c.removed += c.machine.Dropped() - dropped
	if c.running && c.machine.CompactedTo() >= c.machine.CompactRevision() {
		c.running = false
		if c.ports.Compacted != nil && c.machine.CompactRevision() > c.replayed {
			c.ports.Compacted(c.removed, c.env.Now().Sub(c.began))
		}
	}
	if c.paused {
		c.env.Clock().After(c.env.Config().Limits.CompactPause, func() { c.paused = false })
	}
	if c.machine.Unpublished() {
		c.views.Invalidate()
		c.views.Publish()
	}
	// The message is etcd's. Tests and scripts wait for it, also after a restart in the middle of
	// a compaction.
	if done := c.machine.CompactedTo(); done > c.logged && done == c.machine.CompactRevision() {
		c.logged = done
		c.env.Log(port.Info, "finished scheduled compaction", "compact-revision", done)
	}
	c.respond(func(w *compactionWaiter) bool { return c.machine.CompactedTo() >= w.revision })
}

var markCompactionWaitTimedOut = mark.Rare(
	"a physical compaction gets its response although pinned views block it")

// Tick responds to the clients whose compaction has been blocked by views in use for longer than
// Limits.RemovalTicks.
func (c *compactionSweep) Tick(port.Instant) {
	if c.paused {
		return
	}
	for i := range c.waiters {
		c.waiters[i].ticks++
	}
	c.respond(func(w *compactionWaiter) bool {
		markCompactionWaitTimedOut.HitIf(w.ticks > c.env.Config().Limits.RemovalTicks)
		return w.ticks > c.env.Config().Limits.RemovalTicks
	})
}

// Stop responds to all waiting clients. Their compactions are in the WAL, and the memory no longer
// matters.
func (c *compactionSweep) Stop() {
	c.stopped = true
	c.respond(func(*compactionWaiter) bool { return true })
}

// await calls done once the physical compaction has reached revision. The compaction must be
// applied and published.
func (c *compactionSweep) await(revision int64, done func()) {
	if c.stopped || c.machine.CompactedTo() >= revision {
		done()
		return
	}
	c.waiters = append(c.waiters, compactionWaiter{revision: revision, done: done})
}

// respond responds to the waiting clients for which due returns true.
func (c *compactionSweep) respond(due func(*compactionWaiter) bool) {
	if len(c.waiters) == 0 {
		return
	}
	for i := range c.waiters {
		if w := &c.waiters[i]; due(w) {
			c.env.AfterTurn(w.done)
		}
	}
	c.waiters = slices.DeleteFunc(c.waiters, func(w compactionWaiter) bool { return due(&w) })
}
