package quota

import (
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// AutoCompactor is the duty to compact history by the clock. Only the leader does it, on etcd's schedule:
//
//   - By time: a first compaction as soon as the member has run for History.Time, and then one in each History.Time, or in each hour if that is shorter. A tenth of that
//     interval is the step in which the member notes its revision. It compacts to the newest revision that it had noted at least History.Time before.
//   - By revisions: one every five minutes.
//
// Every member notes revisions, so that a new leader knows how old they are. One that lags notes lower ones, and keeps more than it has to. Time is by the member's clock: where a
// machine was suspended, more is kept, too.
type AutoCompactor struct {
	env *core.Env
	core.NopTask
	propose func(request *pb.InternalRaftRequest, done func(core.Applied, error))
	// notes are the revisions of this member in the past, oldest first. The first one is the newest that is old enough to compact to, if one is.
	notes []revisionNote
	// last is when the present interval has begun: at a compaction of this member, or as it started.
	last  port.Instant
	begun bool // last is set
	asked bool // a compaction is on its way
}

// NewAutoCompactor returns the auto-compaction task.
func NewAutoCompactor(c *core.Env, p core.Proposer) *AutoCompactor {
	return &AutoCompactor{env: c, propose: p.ProposeInTerm}
}

// revisionNote is a revision that was this member's newest one at a time.
type revisionNote struct {
	at       port.Instant
	revision int64
}

func (c *AutoCompactor) Tick(now port.Instant) {
	if !c.begun {
		c.last, c.begun = now, true
	}
	switch h := &c.env.Config().History; {
	case h.Time > 0:
		c.byTime(now, h.Time)
	case h.Revisions > 0 && now.Sub(c.last) >= c.env.Config().Limits.CompactionCheck:
		c.last = now
		c.compact(c.env.Machine().Revision()-h.Revisions, func() {})
	}
}

// byTime notes the revision, and compacts if the interval is over. What fails is tried again with the next note.
func (c *AutoCompactor) byTime(now port.Instant, keep time.Duration) {
	interval := min(keep, c.env.Config().Limits.CompactionInterval)
	if n := len(c.notes); n > 0 && now.Sub(c.notes[n-1].at) < interval/10 {
		return
	}
	c.notes = append(c.notes, revisionNote{now, c.env.Machine().Revision()})
	for len(c.notes) > 1 && now.Sub(c.notes[1].at) >= keep {
		c.notes = c.notes[1:]
	}
	if oldest := c.notes[0]; now.Sub(oldest.at) >= keep && now.Sub(c.last) >= interval {
		c.compact(oldest.revision, func() { c.last = now })
	}
}

var (
	markCompactsByItself = mark.New("a leader compacts by itself")
	markCompactionFails  = mark.Rare("a compaction that a leader makes by itself comes to nothing, or nobody knows")
)

// compact has the leader compact to a revision, unless that has been done. done is called when the compaction is applied.
func (c *AutoCompactor) compact(to int64, done func()) {
	if !c.env.IsLeader() || c.asked || c.env.Stopping() || c.env.Err() != nil || !c.env.AppliedOwnTerm() ||
		c.env.ShadowPending() || c.env.Machine().Phase().Follows() || to <= max(0, c.env.Machine().CompactRevision()) {
		return
	}
	c.asked = true
	c.propose(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: to}}, func(_ core.Applied, err error) {
		c.asked = false
		if err != nil && !errors.Is(err, rpctypes.ErrGRPCCompacted) { // somebody else may have compacted further
			markCompactionFails.Hit()
			c.env.Log(port.Warn, "auto-compaction failed; will retry", "revision", to, "error", err)
			return
		}
		markCompactsByItself.Hit()
		c.env.Log(port.Info, "completed auto-compaction", "revision", to)
		done()
	})
}
