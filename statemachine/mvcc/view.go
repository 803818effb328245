package mvcc

import (
	"github.com/detcd/detcd/statemachine/store"
)

// View is an immutable snapshot of a Keyspace. It is readable as long as the caller reports it to
// Keyspace.CompactStep as in use.
type View struct {
	Reader
	totals
	seq uint64 // the view's number; the first view has 1
	// retired is the memory that the store had retired, but not yet released, when the view was
	// published. The view does not prevent its release.
	retired store.Retired
}

// Publish returns a view of all committed revisions, in O(1).
func (ks *Keyspace) Publish() View {
	// After Freeze, a tree copies each node before it changes it. To avoid those copies, unchanged
	// trees are not frozen again.
	if ks.treesDirty {
		ks.frozenLive = ks.live.Freeze()
		ks.frozenDead = ks.dead.Freeze()
		ks.treesDirty = false
	}
	ks.views++
	rd := ks.Reader()
	rd.live = ks.frozenLive
	rd.dead = ks.frozenDead
	return View{
		Reader:  rd,
		totals:  ks.totals,
		seq:     ks.views,
		retired: ks.store.Retired(),
	}
}

// EventCount returns the number of readable events.
func (v *View) EventCount() int64 { return v.log.End() - v.log.Begin() }

// LogBounds returns the event log positions [begin, end) of the readable events.
func (v *View) LogBounds() (begin, end int64) { return v.log.Begin(), v.log.End() }

// LogFind returns the position of the first event at or after a revision.
func (v *View) LogFind(rev int64) int64 { return v.log.Find(rev) }

// LogAt returns the version at a position of the event log.
func (v *View) LogAt(pos int64) *store.Version { return v.log.At(pos) }
