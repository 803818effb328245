package mvcc

import (
	"bytes"
	"fmt"

	"github.com/detcd/detcd/statemachine/store"
)

// Loader fills an empty Keyspace from a snapshot: first the base in key order (see BaseIterator),
// then the events in revision order. It verifies that each version is consistent with the earlier
// ones, and copies the bytes that it keeps.
type Loader struct {
	ks        *Keyspace
	lastKey   []byte         // of the base
	lastEvent store.Revision // zero before the first event
	skipped   skipped
}

// Load sets the revisions of an empty keyspace, and returns a loader for its versions.
func (ks *Keyspace) Load(rev, compacted int64, gaps Gaps) *Loader {
	ks.gaps = gaps
	ks.rev = rev
	ks.compacted = compacted
	ks.sweep.done = compacted
	return &Loader{ks: ks}
}

// AddBase adds the first version of a key, which is older than the compact revision. It returns the
// version's fields.
func (l *Loader) AddBase(c store.Change) (store.KeyValue, error) {
	kv, err := l.checkBase(c)
	if err != nil {
		return kv, err
	}
	ks := l.ks
	chain := ks.store.NewChain()
	v := ks.store.AddBase(chain, &kv, c, ks.compacted)
	ks.live.Append(v.Key(), chain)
	ks.treesDirty = true
	ks.bytes += VersionBytes(v) + KeyOverhead
	ks.hash += v.Hash()
	return kv, nil
}

// AddEvent adds a version or tombstone at or after the compact revision. It returns its fields, and
// the version that it replaces, or nil.
func (l *Loader) AddEvent(c store.Change) (kv store.KeyValue, prev *store.Version, err error) {
	kv, err = l.checkEvent(c)
	if err != nil {
		return kv, nil, err
	}
	ks := l.ks
	tombstone := kv.Number == 0
	chain, live := ks.live.Get(kv.Key)
	hasChain := live
	switch {
	case live:
		prev = ks.store.Newest(chain)
		ks.hash -= prev.Hash()
	case !tombstone:
		chain, hasChain = ks.dead.Delete(kv.Key)
	case kv.Mod == ks.compacted:
		// The deleted version is no longer readable, but a watch can still see the tombstone.
	default:
		return kv, nil, missingKeyError(&kv, c)
	}
	if !hasChain {
		chain = ks.store.NewChain()
		ks.bytes += KeyOverhead
	}
	v := ks.store.AddEvent(chain, &kv, c, ks.compacted)
	ks.bytes += VersionBytes(v)
	ks.treesDirty = true
	switch {
	case tombstone && live:
		ks.moveToDead(kv.Key, chain)
	case tombstone:
		ks.dead.Insert(kv.Key, chain)
	default:
		if !live {
			ks.live.Insert(kv.Key, chain)
		}
		ks.hash += v.Hash()
	}
	return kv, prev, nil
}

// checkBase decodes the next version of the base, and verifies its order.
func (l *Loader) checkBase(c store.Change) (store.KeyValue, error) {
	kv, err := store.CheckKeyValue(c.KV)
	if err != nil {
		return kv, err
	}
	if kv.Number == 0 || kv.Mod >= l.ks.compacted || l.lastEvent != (store.Revision{}) ||
		bytes.Compare(kv.Key, l.lastKey) <= 0 {
		return kv, fmt.Errorf("version %d.%d of the base is out of order", kv.Mod, c.Sub)
	}
	l.lastKey = append(l.lastKey[:0], kv.Key...)
	return kv, nil
}

// checkEvent decodes the next event, and verifies its order.
func (l *Loader) checkEvent(c store.Change) (store.KeyValue, error) {
	kv, err := store.CheckKeyValue(c.KV)
	if err != nil {
		return kv, err
	}
	at := store.Revision{Main: kv.Mod, Sub: int64(c.Sub)}
	if kv.Mod < l.ks.compacted || kv.Mod > l.ks.rev || at.Compare(l.lastEvent) <= 0 {
		return kv, fmt.Errorf("change %d.%d is out of order", kv.Mod, c.Sub)
	}
	l.lastEvent = at
	return kv, nil
}

func missingKeyError(kv *store.KeyValue, c store.Change) error {
	return fmt.Errorf("change %d.%d deletes a key that does not exist", kv.Mod, c.Sub)
}
