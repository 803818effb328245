package integrity

import (
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/statemachine"
)

// PointHash is etcd's hash (statemachine.View.HashKV) of what there was at a revision, just before the history was compacted to it.
type PointHash struct {
	Revision int64
	// Compacted is how far the history was compacted until then; -1: not at all.
	Compacted int64
	Hash      uint32
}

// CompactionHashes remembers the hashes of the last revisions to which the history was compacted, as etcd's members do. So whoever compares members by such a revision is answered also where a member is a
// compaction ahead. A member remembers them for as long as it runs.
//
// A hash takes a walk over all that is stored. That is done in the background, from a view of before the compaction, which keeps what is compacted for a moment longer. A compaction is left out where there
// is no such view, as it came in one turn with what it compacts to, or with another one.
type CompactionHashes struct {
	env   *core.Env
	ports *Ports
	core.NopTask
	views *state.Views
	// before is pinned, and as of before the last compaction that was applied in this turn; nil: there was none.
	before *statemachine.View
	// hashing: one view is being hashed. next is the one that comes then; nil: none. Where compactions come faster than they are hashed, some are left out.
	hashing bool
	next    *statemachine.View
	nextTo  int64
	// known are in the order of revisions. The slice is never changed in place: others hold it.
	known []PointHash
}

// NewCompactionHashes returns the task that hashes the history at each compaction.
func NewCompactionHashes(c *core.Env, ports *Ports, v *state.Views) *CompactionHashes {
	return &CompactionHashes{env: c, ports: ports, views: v}
}

// Known returns the remembered hashes by ascending revision. Callers must not modify them.
func (p *CompactionHashes) Known() []PointHash { return p.known }

// MaxCompactionHashes is how many hashes are remembered, as by etcd.
const MaxCompactionHashes = 10

// BeforeCompaction is called before each compaction. The published view is as of the turn before. Where this turn has compacted already, the second compaction is left out.
func (p *CompactionHashes) BeforeCompaction() {
	p.settle()
	v := p.views.AcquireView()
	if v.CompactRevision() != p.env.Machine().CompactRevision() {
		v.Release()
		return
	}
	p.before = v
}

// AfterApply looks at the last compaction of the turn. The machine is still the one that applied it:
// nothing is applied from when raft takes a snapshot until a later turn installs it.
func (p *CompactionHashes) AfterApply(uint64) { p.settle() }

var markPointPassed = mark.Rare("a compaction is not hashed, as the next one has come")

// settle has the compaction hashed that was applied last.
func (p *CompactionHashes) settle() {
	v, to := p.before, p.env.Machine().CompactRevision()
	if p.before = nil; v == nil {
		return
	}
	if v.Revision() < to || to <= 0 || p.env.Stopping() || p.env.Err() != nil {
		v.Release() // this very turn has made the revision to which it compacts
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
	p.next, p.nextTo = v, to
}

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

// at is what the members compare of a revision to which the history was compacted: its hash, and how far the history was compacted before.
func (p *CompactionHashes) at(revision uint64) (hash uint64, known bool) {
	for _, h := range p.known {
		if uint64(h.Revision) == revision {
			return uint64(uint32(h.Compacted))<<32 | uint64(h.Hash), true
		}
	}
	return 0, false
}

func (p *CompactionHashes) remember(h PointHash) {
	known := append(slices.Clone(p.known), h)
	p.known = known[max(0, len(known)-MaxCompactionHashes):]
}

// Stop gives back what waits. What is being hashed is given back when that is done.
func (p *CompactionHashes) Stop() {
	for _, v := range []*statemachine.View{p.before, p.next} {
		if v != nil {
			v.Release()
		}
	}
	p.before, p.next = nil, nil
}
