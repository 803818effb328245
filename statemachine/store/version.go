package store

import (
	"cmp"
	"unsafe"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// Revision orders every change of the store: Main counts transactions that changed something, Sub the changes within
// one, from 0. The empty store is at Main 1, as etcd's is.
type Revision struct{ Main, Sub int64 }

// Compare orders revisions.
func (r Revision) Compare(other Revision) int {
	return cmp.Or(cmp.Compare(r.Main, other.Main), cmp.Compare(r.Sub, other.Sub))
}

// hide notes that no chain leads to the version any more.
func (v *Version) hide() { v.setChain(0) }

func (v *Version) isHidden() bool { return v.chain() == 0 }

// Fields are those of KV: all of the key-value, but a value that lies outside.
func (v *Version) Fields() KeyValue { return ReadKeyValue(v.KV()) }

// Key is the key's bytes within KV: field 1 always comes first and is never empty.
func (v *Version) Key() []byte {
	b := v.KV()
	from, to := keyBounds(b)
	return b[from:to:to]
}

// KeyString is Key without a copy. It keeps the version's whole block in memory, so it is for
// looking something up.
func (v *Version) KeyString() string {
	key := v.Key()
	return unsafe.String(unsafe.SliceData(key), len(key))
}

// keyBounds is where the key lies in a stored key-value.
func keyBounds(kv []byte) (from, to int) {
	if n := int(kv[1]); n < 0x80 { // as nearly always
		return 2, 2 + n
	}
	n, size := protowire.ConsumeVarint(kv[1:])
	return 1 + size, 1 + size + int(n)
}

// Made is the revision that made the version, and whether that was a deletion: then there is no revision of a creation.
func (v *Version) Made() (main int64, tombstone bool) {
	b := v.KV()
	_, i := keyBounds(b)
	if tombstone = b[i] != createTag; !tombstone {
		for i++; b[i] >= 0x80; i++ {
		}
		i++
	}
	for shift := 0; ; shift += 7 {
		i++
		if main |= int64(b[i]&0x7f) << shift; b[i] < 0x80 {
			return main, tombstone
		}
	}
}

// Main is the main revision that made the version.
func (v *Version) Main() int64 {
	main, _ := v.Made()
	return main
}

// Deleted says that the version is the mark of a deletion.
func (v *Version) Deleted() bool {
	b := v.KV()
	_, keyEnd := keyBounds(b)
	return b[keyEnd] != createTag
}

// Revision is the version's place in the order of all changes.
func (v *Version) Revision() Revision { return Revision{Main: v.Main(), Sub: int64(v.Sub())} }

// Hash is the version's share of the state hash while it is the live one.
func (v *Version) Hash() uint64 {
	if handle := v.handle(); handle != nil {
		return handle.hash
	}
	return xxhash.Sum64(v.KV())
}

// KeyValue is a version as a message. It shares the stored bytes. It may wait for the disk.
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

// ValueSize is the size of a version's value in bytes, wherever it lies.
func (v *Version) ValueSize() int {
	field := v.Size() - v.kvSize() // tag, length and value, where the value lies outside
	if field == 0 {
		return len(v.Fields().Value)
	}
	size := field - 2
	for pbfield.BytesSize(size) > field {
		size--
	}
	return size
}

// LongFrom is the size in bytes from which on a key's newest value may be in the files only;
// 0: none may.
func (s *Store) LongFrom() int {
	ext := &s.external
	return min(ext.From, cmp.Or(ext.SmallFrom, ext.From))
}
