package search

import (
	"bytes"
	"iter"

	"github.com/tidwall/btree"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability/model"
)

// store is the state of porcupine's model: the live keys, with their revisions. A write copies it,
// in O(log n).
type store struct {
	keys *btree.BTreeG[*version]
	// writer is the last write, changes are its effects, and oldKeys are the keys before it.
	writer  *step
	changes []change
	oldKeys *btree.BTreeG[*version]
}

// version is an immutable version of a key.
type version struct {
	key []byte
	model.Content
	// previous is nil if this version created the key.
	previous *version
}

// change is a put, or a deletion if after is nil.
type change struct {
	key   []byte
	after *version
}

func newStore() store {
	less := func(a, b *version) bool { return bytes.Compare(a.key, b.key) < 0 }
	return store{keys: btree.NewBTreeGOptions(less, btree.Options{NoLocks: true, Degree: 8})}
}

// get returns a key's version, or nil.
func (s store) get(key []byte) *version {
	v, _ := s.keys.Get(&version{key: key})
	return v
}

// previous returns a key's version before the last write, or nil.
func (s store) previous(key []byte) *version { return store{keys: s.oldKeys}.get(key) }

// within yields the versions in a range, in key order.
func (s store) within(key, end []byte) iter.Seq[*version] {
	return func(yield func(*version) bool) {
		s.keys.Ascend(&version{key: key}, func(v *version) bool {
			return inRange(v.key, key, end) && yield(v)
		})
	}
}

// allKeys is the end of a range without an upper bound.
var allKeys = []byte{0}

// inRange reports whether k is in a range of the API. Without an end, that is one key.
func inRange(k, key, end []byte) bool {
	if len(end) == 0 {
		return bytes.Equal(k, key)
	}
	return bytes.Compare(k, key) >= 0 && (bytes.Equal(end, allKeys) || bytes.Compare(k, end) < 0)
}

func (v *version) keyValue() *mvccpb.KeyValue {
	return &mvccpb.KeyValue{Key: v.key, Value: v.Value, CreateRevision: v.Create,
		ModRevision: v.Mod, Version: v.Count, Lease: v.Lease}
}

// is reports whether kv shows this version, which may be nil. With keys_only, kv has no value, and
// some releases of etcd omit the lease.
func (v *version) is(kv *mvccpb.KeyValue, keysOnly bool) bool {
	if v == nil || kv == nil {
		return v == nil && kv == nil
	}
	return bytes.Equal(v.key, kv.Key) && v.Create == kv.CreateRevision && v.Mod == kv.ModRevision &&
		v.Count == kv.Version && (keysOnly || bytes.Equal(v.Value, kv.Value)) &&
		(v.Lease == kv.Lease || keysOnly && kv.Lease == 0)
}
