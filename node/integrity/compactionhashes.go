package integrity

import (
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/state"
	"github.com/detcd/detcd/statemachine"
)

// MaxCompactionHashes is the number of hashes that a member keeps, as in etcd.
const MaxCompactionHashes = 10

// MaxHashedKeys is the number of keys above which a compaction is hashed only if members compare
// these hashes. A hash visits all keys, however little was compacted.
const MaxHashedKeys = 100_000

// CompactionHash is etcd's hash (statemachine.View.HashKV) of the store at a revision, taken just
// before the history was compacted to that revision.
type CompactionHash struct {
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

	// pinned is a pinned view from before the last compaction of this turn, or nil.
	pinned *statemachine.View
	// hashing is set while the lane hashes a view.
	hashing bool
	// next is the view to hash afterwards, at revision nextRevision, or nil. A later compaction
	// replaces it, so some are skipped if compactions outpace the lane.
	next         *statemachine.View
	nextRevision int64
	// known is sorted by revision. It is never modified in place, as callers of Known retain it.
	known    []CompactionHash
	unhashed int64 // see Unhashed
	// tooLarge is set if the last compaction of this turn is skipped for MaxHashedKeys.
	tooLarge bool
	// compared is set once a leader has asked for a hash: its setting counts for all members.
	compared bool
}

// NewCompactionHashes returns the task that hashes the history at each compaction.
func NewCompactionHashes(env *core.Env, ports *Ports, views *state.Views) *CompactionHashes {
	return &CompactionHashes{env: env, ports: ports, views: views}
}

// Known returns the recorded hashes by ascending revision. Callers must not modify them.
func (c *CompactionHashes) Known() []CompactionHash { return c.known }

// Unhashed returns the last compaction revision that was skipped for MaxHashedKeys, or 0.
func (c *CompactionHashes) Unhashed() int64 { return c.unhashed }

// BeforeCompaction pins the published view, which is that of the previous turn. It must be called
// before each compaction is applied. A second compaction in the same turn is skipped.
func (c *CompactionHashes) BeforeCompaction() {
	c.maybeHash()
	v := c.views.AcquireView()
	c.tooLarge = v.Keys() > MaxHashedKeys && c.env.Config().CompareHistory == 0 && !c.compared
	if c.tooLarge || v.CompactRevision() != c.env.Machine().CompactRevision() {
		v.Release()
		return
	}
	c.pinned = v
}

// AfterApply handles the last compaction of the turn. The state machine is still the one that
// applied it: once Raft accepts a snapshot, nothing is applied until a later turn installs it.
func (c *CompactionHashes) AfterApply(uint64) { c.maybeHash() }

// Stop releases the waiting views. A view that is being hashed is released when the lane is done.
func (c *CompactionHashes) Stop() {
	for _, v := range []*statemachine.View{c.pinned, c.next} {
		if v != nil {
			v.Release()
		}
	}
	c.pinned = nil
	c.next = nil
}

var markHashSkipped = mark.Rare("a compaction is not hashed because the next one has arrived")

// maybeHash starts or queues the hash of the compaction that was applied last, if there is one.
func (c *CompactionHashes) maybeHash() {
	v := c.pinned
	revision := c.env.Machine().CompactRevision()
	c.pinned = nil
	if c.tooLarge {
		c.tooLarge = false
		c.unhashed = revision
	}
	if v == nil {
		return
	}
	if v.Revision() < revision || revision <= 0 || c.env.Stopping() || c.env.Err() != nil {
		v.Release() // for example, the compaction's revision was created in this turn
		return
	}
	if !c.hashing {
		c.hash(v, revision)
		return
	}
	if c.next != nil {
		markHashSkipped.Hit()
		c.next.Release()
	}
	c.next = v
	c.nextRevision = revision
}

// hash hashes v at a revision on the lane, releases v, and continues with the queued view.
func (c *CompactionHashes) hash(v *statemachine.View, revision int64) {
	c.hashing = true
	h := CompactionHash{Revision: revision}
	var err error
	c.ports.ScrubLane.Run(func() { h.Hash, h.Compacted, err = v.HashKV(revision) }, func() {
		v.Release()
		c.hashing = false
		if err == nil {
			c.record(h)
		}
		if next := c.next; next != nil {
			c.next = nil
			c.hash(next, c.nextRevision)
		}
	})
}

func (c *CompactionHashes) record(h CompactionHash) {
	known := append(slices.Clone(c.known), h)
	c.known = known[max(0, len(known)-MaxCompactionHashes):]
}

// lookup returns the number that members compare for a compaction revision. It combines the hash
// with the revision of the previous compaction. From the first call on, large stores are hashed.
func (c *CompactionHashes) lookup(revision uint64) (hash uint64, known bool) {
	c.compared = true
	for _, h := range c.known {
		if uint64(h.Revision) == revision {
			return uint64(uint32(h.Compacted))<<32 | uint64(h.Hash), true
		}
	}
	return 0, false
}
