package statemachine

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/statemachine/store"
)

// The state hash is a sum over all items of the state, so that a change costs only the items it touches. A key counts by its version at the head, a
// row by its letter and encoding. What is in the head is mixed in at the end. An encoded key-value begins with a protobuf tag, which is no row's
// letter. Where members differ in older versions only, ScanHistoryHash tells.

// StateHash is equal on all machines that applied the same entries. It costs O(1).
func (m *Machine) StateHash() uint64 {
	return m.stateHeader().stateHash(m.keys.Hash() + m.totals.Hash())
}

// StateHash is the machine's as of this view.
func (v *View) StateHash() uint64 {
	return v.stateHeader().stateHash(v.keys.Hash() + v.totals.Hash())
}

// DataHash is StateHash of what a backup holds. It leaves out the members, whom each may call by
// other names, and the versions, which depend on the build that has read the backup.
func (v *View) DataHash() uint64 {
	content := v.keys.Hash() + v.totals.Hash()
	v.members.Scan(func(m MemberInfo) bool {
		content -= v.members.RowHash(m)
		return true
	})
	b := binary.LittleEndian.AppendUint64(nil, content)
	b = binary.AppendVarint(binary.AppendVarint(b, v.Revision()), v.CompactRevision())
	return xxhash.Sum64(v.head.appendAuth(b))
}

// ScanStateHash computes StateHash anew from everything stored: they differ if memory or the
// bookkeeping went wrong, or a value can't be read. It may wait for the disk.
func (v *View) ScanStateHash() uint64 {
	var content uint64
	walk := v.Walk()
	for item, ok := walk.Next(); ok; item, ok = walk.Next() {
		if item.row != nil {
			content += xxhash.Sum64(item.row)
		} else if kv := item.change.KV; kv != nil && v.isNewest(item.change) {
			whole, _ := v.store.WholeOf(item.change) // without it the hash is another one
			content += xxhash.Sum64(whole)
		}
	}
	return v.stateHeader().stateHash(content)
}

// isNewest says whether a change has made what its key is at the head.
func (v *View) isNewest(c store.Change) bool {
	f := store.ReadKeyValue(c.KV)
	newest := v.keys.Get(f.Key)
	return newest != nil && newest.Revision() == Revision{Main: f.Mod, Sub: int64(c.Sub)}
}

// ScanHistoryHash hashes every version that can be read at any revision from the compacted one on, more than HashKV looks at: what a test compares
// where members must not differ in anything, authors included. It visits all of them. Its error is a ValueError.
func (v *View) ScanHistoryHash() (uint64, error) {
	digest := xxhash.New()
	var buf []byte
	walk := v.Walk()
	for item, ok := walk.Next(); ok; item, ok = walk.Next() {
		if c := item.change; c.KV != nil {
			kv, err := v.store.WholeOf(c)
			if err != nil {
				return 0, err
			}
			buf = binary.AppendUvarint(buf[:0], uint64(len(kv)))
			buf = append(binary.AppendUvarint(buf, uint64(c.Sub)), kv...)
			buf = append(buf, c.Signature.Bytes()...)
			_, _ = digest.Write(buf) // never fails
		}
	}
	return digest.Sum64(), nil
}

// Recount is what View.Sizes says of the machine's present state, added up anew from what is in memory. It walks all of that: it is for
// tests and the simulator, which hold the running sum to it.
func (m *Machine) Recount() (sum int64) {
	sum = m.keys.Recount()
	for _, t := range m.tables.all() {
		sum += t.Recount()
	}
	return sum
}
