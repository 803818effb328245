package store

import (
	"cmp"
	"unsafe"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// Revision orders all changes. Main counts the transactions that wrote, and Sub the changes within
// one, from 0. An empty store is at Main 1, as in etcd.
type Revision struct{ Main, Sub int64 }

// Compare orders revisions.
func (r Revision) Compare(other Revision) int {
	return cmp.Or(cmp.Compare(r.Main, other.Main), cmp.Compare(r.Sub, other.Sub))
}

// hide records that the version is no longer in a chain.
func (v *Version) hide() { v.setChain(0) }

func (v *Version) isHidden() bool { return v.chain() == 0 }

// Fields decodes KV. An external value is missing.
func (v *Version) Fields() KeyValue { return ReadKeyValue(v.KV()) }

// Key returns the key's bytes within KV. Field 1 always comes first, and is never empty.
func (v *Version) Key() []byte {
	b := v.KV()
	from, to := keyBounds(b)
	return b[from:to:to]
}

// KeyString returns Key as a string without copying. It keeps the whole block alive, so use it only
// for lookups.
func (v *Version) KeyString() string {
	key := v.Key()
	return unsafe.String(unsafe.SliceData(key), len(key))
}

// KeyBytes returns a key's bytes without copying. They must not be modified.
func KeyBytes(key string) []byte { return unsafe.Slice(unsafe.StringData(key), len(key)) }

// keyBounds returns the key's offsets in an encoded key-value.
func keyBounds(kv []byte) (from, to int) {
	if n := int(kv[1]); n < 0x80 { // the common case
		return 2, 2 + n
	}
	n, size := protowire.ConsumeVarint(kv[1:])
	return 1 + size, 1 + size + int(n)
}

// ModRevision returns the version's mod revision, and whether it is a tombstone, which has no
// create revision.
func (v *Version) ModRevision() (main int64, tombstone bool) {
	b := v.KV()
	_, i := keyBounds(b)
	if tombstone = b[i] != createTag; !tombstone {
		for i++; b[i] >= 0x80; i++ {
		}
		i++
	}
	for shift := 0; ; shift += 7 {
		i++
		main |= int64(b[i]&0x7f) << shift
		if b[i] < 0x80 {
			return main, tombstone
		}
	}
}

// Main returns the version's mod revision.
func (v *Version) Main() int64 {
	main, _ := v.ModRevision()
	return main
}

// Deleted reports whether the version is a tombstone.
func (v *Version) Deleted() bool {
	b := v.KV()
	_, keyEnd := keyBounds(b)
	return b[keyEnd] != createTag
}

// Revision returns the version's main and sub revision.
func (v *Version) Revision() Revision { return Revision{Main: v.Main(), Sub: int64(v.Sub())} }

// Hash returns the version's contribution to the state hash, which counts while it is current.
func (v *Version) Hash() uint64 {
	if handle := v.handle(); handle != nil {
		return handle.hash
	}
	return xxhash.Sum64(v.KV())
}

// KeyValue returns a version as a message that shares the stored bytes. It may wait for the disk.
func (s *Store) KeyValue(v *Version) (*mvccpb.KeyValue, error) {
	kv, err := s.Whole(v)
	if err != nil {
		return nil, err
	}
	fields := ReadKeyValue(kv)
	return fields.Message(), nil
}

// Value returns a version's value. It shares the stored bytes. It may wait for the disk.
func (s *Store) Value(v *Version) ([]byte, error) {
	kv, err := s.Whole(v)
	return ReadKeyValue(kv).Value, err
}

// ValueSize returns the value's size in bytes, whether inline or external.
func (v *Version) ValueSize() int {
	field := v.Size() - v.kvSize() // tag, length and value, if the value is external
	if field == 0 {
		return len(v.Fields().Value)
	}
	size := field - 2
	for pbfield.BytesSize(size) > field {
		size--
	}
	return size
}

// LargeValueSize returns the minimum size in bytes of a large value: one that may be only in a file
// although it is its key's newest. 0 means that no value is large.
func (s *Store) LargeValueSize() int {
	ext := &s.external
	return min(ext.From, cmp.Or(ext.SmallFrom, ext.From))
}
