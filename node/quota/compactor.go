package quota

import (
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// AutoCompactor is the task that compacts the history periodically. Only the leader proposes
// compactions, on etcd's schedule:
//
//   - By time: first when the member has run for History.Time, and then once per History.Time, or
//     once per hour if that is shorter. The member samples its revision ten times per interval,
//     and compacts to the newest sample that is at least History.Time old.
//   - By revisions: every five minutes. Skipped revisions do not count.
//
// Every member samples, so that a new leader knows the age of its revisions. Errors are on the safe
// side: more history is kept if a member lags, or if its clock stood still in a suspended machine.
type AutoCompactor struct {
	core.NopTask
	env     *core.Env
	propose func(*pb.InternalRaftRequest, func(core.Applied, error))

	// samples are the samples, oldest first.
	//
	// Invariant: only the first can be old enough to compact to.
	samples []revisionSample
	// intervalStart is the start of the current interval: this member's last compaction, or its
	// first tick.
	intervalStart port.Instant
	started       bool // the first tick has passed
	proposing     bool // a compaction proposal is in flight
}

// NewAutoCompactor returns the auto-compaction task.
func NewAutoCompactor(env *core.Env, proposer core.Proposer) *AutoCompactor {
	return &AutoCompactor{env: env, propose: proposer.ProposeInTerm}
}

// revisionSample is the member's revision at a point in time.
type revisionSample struct {
	at       port.Instant
	revision int64
}

// Tick implements core.Task.
func (c *AutoCompactor) Tick(now port.Instant) {
	if !c.started {
		c.intervalStart = now
		c.started = true
	}
	switch h := &c.env.Config().History; {
	case h.Time > 0:
		c.compactByTime(now, h.Time)
	case h.Revisions > 0 && now.Sub(c.intervalStart) >= c.env.Config().Limits.CompactionCheck:
		c.intervalStart = now
		m := c.env.Machine()
		c.compact(m.Gaps().Rewind(m.Revision(), h.Revisions), func() {})
	}
}

// compactByTime samples the revision, and compacts if the interval has passed. A failed compaction
// is retried at the next sample.
func (c *AutoCompactor) compactByTime(now port.Instant, keep time.Duration) {
	interval := min(keep, c.env.Config().Limits.CompactionInterval)
	if n := len(c.samples); n > 0 && now.Sub(c.samples[n-1].at) < interval/10 {
		return
	}
	c.samples = append(c.samples, revisionSample{now, c.env.Machine().Revision()})
	for len(c.samples) > 1 && now.Sub(c.samples[1].at) >= keep {
		c.samples = c.samples[1:]
	}
	if oldest := c.samples[0]; now.Sub(oldest.at) >= keep && now.Sub(c.intervalStart) >= interval {
		c.compact(oldest.revision, func() { c.intervalStart = now })
	}
}

var (
	markAutoCompacted   = mark.New("a leader completes an auto-compaction")
	markCompactionFails = mark.Rare("an auto-compaction fails, or its outcome is unknown")
)

// compact proposes a compaction to a revision, if this member leads and the history is not yet
// compacted that far. It calls done once the compaction is applied.
func (c *AutoCompactor) compact(revision int64, done func()) {
	if !c.env.IsLeader() || !c.env.AppliedOwnTerm() || c.env.Stopping() || c.env.Err() != nil {
		return
	}
	if c.env.ShadowPending() || c.env.Machine().Phase().Follows() {
		return
	}
	if c.proposing || revision <= max(0, c.env.Machine().CompactRevision()) {
		return
	}
	c.proposing = true
	request := &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: revision}}
	c.propose(request, func(_ core.Applied, err error) {
		c.proposing = false
		// ErrGRPCCompacted is no failure: another request has compacted at least as far.
		if err != nil && !errors.Is(err, rpctypes.ErrGRPCCompacted) {
			markCompactionFails.Hit()
			c.env.Log(port.Warn, "auto-compaction failed; will retry",
				"revision", revision, "error", err)
			return
		}
		markAutoCompacted.Hit()
		c.env.Log(port.Info, "completed auto-compaction", "revision", revision)
		done()
	})
}
