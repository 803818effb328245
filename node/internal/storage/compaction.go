package storage

import (
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/port"
)

// compactions is the task that performs physical compaction: it frees the memory of compacted
// revisions in small steps, between other work.
type compactions struct {
	core.NopTask
	env     *core.Env
	machine *state.Machine
	views   *state.Views

	resting bool // the pause between two steps has not ended
	waiting []removalWait
	told    int64 // the revision of the last compaction that was logged as finished
	ended   bool
}

// removalWait is a client that waits for a physical compaction to finish.
type removalWait struct {
	revision int64
	answer   func()
	ticks    int // the ticks during which no step could make progress
}

// AfterApply performs one step. If work remains, a timer causes another turn soon. A step changes
// the sizes of the state, so a new view is published in the same turn.
func (c *compactions) AfterApply(uint64) {
	if c.resting {
		return
	}
	c.resting = c.machine.CompactStep(c.env.Config().Limits.CompactEvents)
	if c.resting {
		c.env.Clock().After(c.env.Config().Limits.CompactPause, func() { c.resting = false })
	}
	if c.machine.Unpublished() {
		c.views.Invalidate()
		c.views.Publish()
	}
	// The message is etcd's. Tests and scripts wait for it, also after a restart in the middle of
	// a compaction.
	if done := c.machine.CompactedTo(); done > c.told && done == c.machine.CompactRevision() {
		c.told = done
		c.env.Log(port.Info, "finished scheduled compaction", "compact-revision", done)
	}
	c.answerRemoved(func(w *removalWait) bool { return c.machine.CompactedTo() >= w.revision })
}

var markRemovalGivenUp = mark.Rare("a client that waits for a physical compaction is answered " +
	"though views in use hold it up")

// Tick responds to the clients whose compaction has been blocked by views in use for longer than
// Limits.RemovalTicks.
func (c *compactions) Tick(port.Instant) {
	if c.resting {
		return
	}
	for i := range c.waiting {
		c.waiting[i].ticks++
	}
	c.answerRemoved(func(w *removalWait) bool {
		markRemovalGivenUp.HitIf(w.ticks > c.env.Config().Limits.RemovalTicks)
		return w.ticks > c.env.Config().Limits.RemovalTicks
	})
}

// Stop responds to all waiting clients. Their compactions are in the WAL, and the memory no longer
// matters.
func (c *compactions) Stop() {
	c.ended = true
	c.answerRemoved(func(*removalWait) bool { return true })
}

// await calls answer once the physical compaction has reached revision. The compaction must be
// applied and published.
func (c *compactions) await(revision int64, answer func()) {
	if c.ended || c.machine.CompactedTo() >= revision {
		answer()
		return
	}
	c.waiting = append(c.waiting, removalWait{revision: revision, answer: answer})
}

// answerRemoved responds to the waiting clients for which due returns true.
func (c *compactions) answerRemoved(due func(*removalWait) bool) {
	if len(c.waiting) == 0 {
		return
	}
	for i := range c.waiting {
		if w := &c.waiting[i]; due(w) {
			c.env.Later(w.answer)
		}
	}
	c.waiting = slices.DeleteFunc(c.waiting, func(w removalWait) bool { return due(&w) })
}
