package mvcc

import (
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/keytree"
	"github.com/detcd/detcd/statemachine/store"
)

// The size of an item in addition to its encoding, in bytes. These approximate its memory use.
const (
	VersionOverhead = 32 // the version's header, and its slot in the event log
	KeyOverhead     = 16 // the key's chain, and its slot in a tree
)

// treeBytesPerKey approximates the memory that a key takes in its tree.
const treeBytesPerKey = 12

var markRecreated = mark.New("a deleted key is created again, and its history is still there")

// VersionBytes returns the size that a version adds to Keyspace.Bytes.
func VersionBytes(v *store.Version) int64 { return int64(v.Size()) + VersionOverhead }

// Keyspace holds all keys and their history. A transaction is a sequence of writes that ends with
// Commit.
type Keyspace struct {
	store      *store.Store
	live, dead *keytree.Tree // the chains of live keys, and of deleted keys that are readable

	rev       int64 // the last committed revision
	compacted int64 // the oldest readable revision; -1 before the first compaction
	gaps      Gaps
	// sub is the next sub revision of the open transaction, whose main revision is rev+1.
	sub    int64
	author store.Signature // of the following writes

	totals
	sweep sweep

	views                  uint64        // the number of views published so far
	frozenLive, frozenDead *keytree.Tree // the trees of the last view
	treesDirty             bool          // a tree has changed since the last view
}

// totals are updated with every change, so that no reader has to compute them.
type totals struct {
	hash    uint64
	bytes   int64
	dropped uint64
	pinned  int64
}

// Pinned estimates the part of Bytes that is compacted, and that views in use have kept in place.
func (t *totals) Pinned() int64 { return max(0, t.pinned) }

// Hash returns the sum of the hashes of the current versions of all live keys.
func (t *totals) Hash() uint64 { return t.hash }

// Bytes returns the size of all versions and keys, including those that compaction has hidden but
// not removed yet.
func (t *totals) Bytes() int64 { return t.bytes }

// Dropped returns the number of versions that compaction has removed since New.
func (t *totals) Dropped() uint64 { return t.dropped }

// New returns an empty keyspace at revision 1. s must be empty. The caller may use s to read values
// and to move them between memory and files, but must not add or remove versions.
func New(s *store.Store) *Keyspace {
	return &Keyspace{
		store:      s,
		live:       keytree.New(s.KeyOf),
		dead:       keytree.New(s.KeyOf),
		rev:        1,
		compacted:  -1,
		sweep:      sweep{done: -1},
		treesDirty: true,
	}
}

// Revision returns the last committed revision.
func (ks *Keyspace) Revision() int64 { return ks.rev }

// CompactRevision returns the oldest readable revision, or -1 before the first compaction.
func (ks *Keyspace) CompactRevision() int64 { return ks.compacted }

// Len returns the number of live keys.
func (ks *Keyspace) Len() int { return ks.live.Len() }

// TxnRevision returns the revision of the open transaction if it has written, and otherwise the
// last committed revision.
func (ks *Keyspace) TxnRevision() int64 {
	if ks.sub > 0 {
		return ks.rev + 1
	}
	return ks.rev
}

// Reader returns a reader at TxnRevision, which sees the open transaction's writes so far.
func (ks *Keyspace) Reader() Reader {
	return Reader{
		store:     ks.store,
		live:      ks.live,
		dead:      ks.dead,
		log:       *ks.store.Log(),
		rev:       ks.TxnRevision(),
		compacted: ks.compacted,
		gaps:      ks.gaps,
	}
}

// Current returns the newest version of a live key, or nil if the key does not exist.
func (ks *Keyspace) Current(key []byte) *store.Version {
	chain, ok := ks.live.Get(key)
	if !ok {
		return nil
	}
	return ks.store.Newest(chain)
}

// Events is like View.Events, but includes unpublished changes. The iterator is valid until the
// keyspace changes, and only on the goroutine that owns the keyspace.
func (ks *Keyspace) Events(from int64) (EventIterator, error) {
	v := &View{Reader: ks.Reader()}
	return v.Events(from)
}

// SetAuthor sets the author of the following writes. nil means unknown.
func (ks *Keyspace) SetAuthor(a *store.Author) {
	if a == nil {
		ks.author = store.Signature{}
		return
	}
	ks.author = store.Sign(a, ks.author.Bytes())
}

// Put writes a version in the open transaction. kv.Mod must be Revision()+1. Put sets kv.Create and
// kv.Number, unless kv.Number is already set. It returns the replaced version and that version's
// lease, or nil and 0 if the key did not exist.
func (ks *Keyspace) Put(kv *store.KeyValue) (prev *store.Version, prevLease int64) {
	old := store.KeyValue{Create: kv.Mod}
	chain, exists := ks.live.Get(kv.Key)
	if exists {
		prev = ks.store.Newest(chain)
		old = prev.Fields()
	}
	if kv.Number == 0 {
		kv.Create = old.Create
		kv.Number = old.Number + 1
	}
	if exists {
		ks.hash -= prev.Hash()
		ks.hash += ks.appendVersion(chain, kv).Hash()
	} else {
		ks.hash += ks.create(kv).Hash()
	}
	return prev, old.Lease
}

// Delete deletes a key, which must exist, in the open transaction. It returns the deleted version.
func (ks *Keyspace) Delete(key []byte) (prev *store.Version) {
	chain, _ := ks.live.Get(key)
	return ks.deleteChain(chain)
}

// DeleteRange deletes all keys of a span in the open transaction, and returns their number. It
// calls deleted with each deleted version, in key order.
func (ks *Keyspace) DeleteRange(s Span, deleted func(prev *store.Version)) int64 {
	if s.point {
		chain, ok := ks.live.Get(s.start)
		if !ok {
			return 0
		}
		deleted(ks.deleteChain(chain))
		return 1
	}
	// The event loop waits for all keys, so they move between the trees by the leaf.
	total := count(ks.live, s)
	var chains [store.MaxSearched]uint32
	var versions [store.MaxSearched]*store.Version
	for left := total; left > 0; {
		it := ks.live.From(s.start)
		n := it.NextBatch(chains[:min(left, len(chains))])
		ks.store.NewestOf(chains[:n], &versions)
		ks.live.DeleteRun(chains[:n])
		ks.dead.InsertRun(chains[:n])
		ks.treesDirty = true
		for i, prev := range versions[:n] {
			ks.appendTombstone(chains[i], prev)
			deleted(prev)
		}
		left -= n
	}
	return int64(total)
}

// PutTombstone writes a tombstone for a key that does not exist. It is for copying another store's
// compact revision, which has the tombstone but no longer the deleted version.
func (ks *Keyspace) PutTombstone(key []byte) {
	ks.create(&store.KeyValue{Key: key, Mod: ks.rev + 1})
	chain, _ := ks.live.Get(key)
	ks.moveToDead(key, chain)
}

// Commit ends the open transaction, and reports whether it wrote anything. If so, its writes become
// the next revision atomically.
func (ks *Keyspace) Commit() bool {
	if ks.sub == 0 {
		return false
	}
	ks.rev++
	ks.sub = 0
	return true
}

// AdvanceTo ends the open transaction, and sets the committed revision. rev must not be below that
// of any version. Revisions that are skipped have no changes.
func (ks *Keyspace) AdvanceTo(rev int64) {
	ks.rev = rev
	ks.sub = 0
}

// SetSubRevision sets the sub revision of the next write, for copying another store's history.
func (ks *Keyspace) SetSubRevision(sub int64) { ks.sub = sub }

// Memory estimates the bytes of memory that the store and the trees take, in O(1).
func (ks *Keyspace) Memory() int64 {
	return ks.store.Memory() + int64(ks.live.Len()+ks.dead.Len())*treeBytesPerKey
}

// Recount computes Bytes by visiting every version. Tests compare it with the running sum.
func (ks *Keyspace) Recount() (sum int64) {
	seen := map[*store.Version]bool{} // never iterated
	addVersion := func(v *store.Version) {
		if v != nil && !seen[v] {
			seen[v] = true
			sum += VersionBytes(v)
		}
	}
	addChain := func(chain uint32) bool {
		sum += KeyOverhead
		for v := ks.store.Newest(chain); v != nil; v = ks.store.Before(v) {
			addVersion(v)
		}
		return true
	}
	ascend(ks.live, nil, addChain)
	ascend(ks.dead, nil, addChain)
	// A version can leave its chain and stay in the event log, if a later version of the key is the
	// oldest readable one.
	log := ks.store.Log()
	for pos := log.Held(); pos < log.End(); pos++ {
		addVersion(log.At(pos))
	}
	return sum
}

// create writes the first version of a key that does not exist. If older versions of the key are
// still stored, the version joins their chain.
func (ks *Keyspace) create(kv *store.KeyValue) *store.Version {
	ks.treesDirty = true
	chain, ok := ks.dead.Delete(kv.Key)
	markRecreated.HitIf(ok)
	if !ok {
		chain = ks.store.NewChain()
		ks.bytes += KeyOverhead
	}
	v := ks.appendVersion(chain, kv)
	ks.live.Insert(kv.Key, chain)
	return v
}

// deleteChain appends a tombstone to the chain of a live key, and returns the deleted version.
func (ks *Keyspace) deleteChain(chain uint32) (prev *store.Version) {
	prev = ks.store.Newest(chain)
	ks.appendTombstone(chain, prev)
	ks.moveToDead(prev.Key(), chain)
	return prev
}

func (ks *Keyspace) appendTombstone(chain uint32, prev *store.Version) {
	ks.appendVersion(chain, &store.KeyValue{Key: prev.Key(), Mod: ks.rev + 1})
	ks.hash -= prev.Hash()
}

func (ks *Keyspace) moveToDead(key []byte, chain uint32) {
	ks.live.DeleteRun([]uint32{chain})
	ks.dead.Insert(key, chain)
	ks.treesDirty = true
}

// appendVersion makes a write of the open transaction the newest version of a chain.
func (ks *Keyspace) appendVersion(chain uint32, kv *store.KeyValue) *store.Version {
	v := ks.store.Put(chain, int32(ks.sub), ks.author, kv, ks.compacted)
	ks.sub++
	ks.bytes += VersionBytes(v)
	return v
}
