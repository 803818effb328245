package integrity

import (
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/statemachine"
)

// MaxCompactionHashes is the number of hashes that a member keeps, as in etcd.
const MaxCompactionHashes = 10

// PointHash is etcd's hash (statemachine.View.HashKV) of the store at a revision, taken just before
// the history was compacted to that revision.
type PointHash struct {
	Revision int64
	// Compacted is the revision of the previous compaction, or -1 if there was none.
	Compacted int64
	Hash      uint32
}

// CompactionHashes keeps the hashes of the latest compaction revisions, as etcd does. A member can
// thus report its hash at such a revision even if it has compacted again since. The hashes do not
// survive a restart.
//
// A hash scans the whole store. The scan runs on a lane and reads a view from before the
// compaction, which pins the compacted versions a little longer. A compaction is skipped if there
// is no such view: if it is applied in the same turn as its revision, or as an earlier compaction.
type CompactionHashes struct {
	core.NopTask
	env   *core.Env
	ports *Ports
	views *state.Views

	// before is a pinned view from before the last compaction of this turn, or nil.
	before *statemachine.View
	// hashing is set while the lane hashes a view.
	hashing bool
	// next is the view to hash afterwards, at revision nextTo, or nil. A later compaction replaces
	// it, so some are skipped if compactions outpace the lane.
	next   *statemachine.View
	nextTo int64
	// known is sorted by revision. It is never modified in place, as callers of Known retain it.
	known []PointHash
}

// NewCompactionHashes returns the task that hashes the history at each compaction.
func NewCompactionHashes(c *core.Env, ports *Ports, v *state.Views) *CompactionHashes {
	return &CompactionHashes{env: c, ports: ports, views: v}
}

// Known returns the recorded hashes by ascending revision. Callers must not modify them.
func (p *CompactionHashes) Known() []PointHash { return p.known }

// BeforeCompaction pins the published view, which is that of the previous turn. It must be called
// before each compaction is applied. A second compaction in the same turn is skipped.
func (p *CompactionHashes) BeforeCompaction() {
	p.settle()
	v := p.views.AcquireView()
	if v.CompactRevision() != p.env.Machine().CompactRevision() {
		v.Release()
		return
	}
	p.before = v
}

// AfterApply handles the last compaction of the turn. The state machine is still the one that
// applied it: once Raft accepts a snapshot, nothing is applied until a later turn installs it.
func (p *CompactionHashes) AfterApply(uint64) { p.settle() }

// Stop releases the waiting views. A view that is being hashed is released when the lane is done.
func (p *CompactionHashes) Stop() {
	for _, v := range []*statemachine.View{p.before, p.next} {
		if v != nil {
			v.Release()
		}
	}
	p.before = nil
	p.next = nil
}

var markPointPassed = mark.Rare("a compaction is not hashed, as the next one has come")

// settle starts or queues the hash of the compaction that was applied last, if there is one.
func (p *CompactionHashes) settle() {
	v := p.before
	to := p.env.Machine().CompactRevision()
	p.before = nil
	if v == nil {
		return
	}
	if v.Revision() < to || to <= 0 || p.env.Stopping() || p.env.Err() != nil {
		v.Release() // for example, the compaction's revision was created in this turn
		return
	}
	if !p.hashing {
		p.hash(v, to)
		return
	}
	if p.next != nil {
		markPointPassed.Hit()
		p.next.Release()
	}
	p.next = v
	p.nextTo = to
}

// hash hashes v at a revision on the lane, releases v, and continues with the queued view.
func (p *CompactionHashes) hash(v *statemachine.View, to int64) {
	p.hashing = true
	h := PointHash{Revision: to}
	var err error
	p.ports.ScrubLane.Run(func() { h.Hash, h.Compacted, err = v.HashKV(to) }, func() {
		v.Release()
		p.hashing = false
		if err == nil {
			p.remember(h)
		}
		if next := p.next; next != nil {
			p.next = nil
			p.hash(next, p.nextTo)
		}
	})
}

func (p *CompactionHashes) remember(h PointHash) {
	known := append(slices.Clone(p.known), h)
	p.known = known[max(0, len(known)-MaxCompactionHashes):]
}

// at returns the number that members compare for a compaction revision. It combines the hash with
// the revision of the previous compaction.
func (p *CompactionHashes) at(revision uint64) (hash uint64, known bool) {
	for _, h := range p.known {
		if uint64(h.Revision) == revision {
			return uint64(uint32(h.Compacted))<<32 | uint64(h.Hash), true
		}
	}
	return 0, false
}
