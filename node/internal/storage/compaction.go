package storage

import (
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/port"
)

// compactions is the physical part of compactions: what they made unreachable is removed in steps, beside other work.
type compactions struct {
	env *core.Env
	core.NopTask
	machine *state.Machine // what is unreachable is removed from it
	views   *state.Views
	resting bool // a step was made a moment ago
	waiting []removalWait
	told    int64 // the last compaction that the log was told of
	ended   bool
}

// removalWait is a client that wants to hear of a compaction when what it made unreachable is gone.
type removalWait struct {
	revision int64
	answer   func()
	ticks    int // since nothing more can be removed
}

// AfterApply goes on with the removal. Where more is left, a turn of its own follows soon. What it has removed changes the sizes, so that
// a view that knows them is published in the same turn.
func (c *compactions) AfterApply(uint64) {
	if c.resting {
		return
	}
	if c.machine.CompactStep(c.env.Config().Limits.CompactEvents) {
		c.resting = true
		c.env.Clock().After(c.env.Config().Limits.CompactPause, func() { c.resting = false })
	}
	if c.machine.Unpublished() {
		c.views.Invalidate()
		c.views.Publish()
	}
	// In etcd's words, which tests and scripts wait for, also after a restart in the middle of a
	// compaction.
	if done := c.machine.CompactedTo(); done > c.told && done == c.machine.CompactRevision() {
		c.told = done
		c.env.Log(port.Info, "finished scheduled compaction", "compact-revision", done)
	}
	c.answerRemoved(func(w *removalWait) bool { return c.machine.CompactedTo() >= w.revision })
}

// await answers when what a compaction to revision made unreachable is removed. It is called when that is applied and published.
func (c *compactions) await(revision int64, answer func()) {
	if c.ended || c.machine.CompactedTo() >= revision {
		answer()
		return
	}
	c.waiting = append(c.waiting, removalWait{revision: revision, answer: answer})
}

var markRemovalGivenUp = mark.Rare("a client that waits for a physical compaction is answered though views in use hold it up")

// Tick gives up waiting for views in use.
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

// Stop answers all that wait: their compactions are in the log, and the rest is nobody's concern any more.
func (c *compactions) Stop() {
	c.ended = true
	c.answerRemoved(func(*removalWait) bool { return true })
}

// answerRemoved answers those for whom due holds.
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
