package statemachine

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// The state hash is a sum over all items, so a change costs only the items that it touches. A key
// contributes its current version, and a row its kind byte and encoding. The head is mixed in last.
// An encoded key-value starts with a protobuf tag, which differs from every kind byte. Only
// ScanHistoryHash detects differences in older versions.

// StateHash returns a hash that is equal on all machines that applied the same entries, in O(1).
func (m *Machine) StateHash() uint64 {
	return m.stateHeader().stateHash(m.keys.Hash() + m.totals.Hash())
}

// StateHash is like Machine.StateHash.
func (v *View) StateHash() uint64 {
	return v.stateHeader().stateHash(v.keys.Hash() + v.totals.Hash())
}

// DataHash returns a hash of the state that a backup holds. It omits the members, whose names may
// differ, and the cluster and format versions, which depend on the build that read the backup.
func (v *View) DataHash() uint64 {
	content := v.keys.Hash() + v.totals.Hash()
	v.members.Scan(func(m logentry.MemberInfo) bool {
		content -= v.members.RowHash(m)
		return true
	})
	b := binary.LittleEndian.AppendUint64(nil, content)
	b = binary.AppendVarint(binary.AppendVarint(b, v.Revision()), v.CompactRevision())
	if v.dueGap.Due || len(v.Gaps()) > 0 {
		b = v.stateHeader().appendGaps(b)
	}
	return xxhash.Sum64(v.head.appendAuth(b))
}

// PartHashes returns hashes of the keys, the leases, and the users and roles, in O(1). Only an
// entry that advances BackupProgress.Written changes them, so an idle cluster and its backup agree,
// although the last entries are never uploaded. Tools compare them across builds.
func (v *View) PartHashes() (keys, leases, auth uint64) {
	b := binary.LittleEndian.AppendUint64(nil, v.keys.Hash())
	b = binary.AppendVarint(binary.AppendVarint(b, v.Revision()), v.CompactRevision())
	keys = xxhash.Sum64(b)
	b = binary.LittleEndian.AppendUint64(b[:0], v.users.Hash()+v.roles.Hash())
	return keys, v.leases.Hash(), xxhash.Sum64(v.head.appendAuth(b))
}

// ScanStateHash recomputes StateHash from all stored items. The two differ after memory corruption,
// an accounting bug or an unreadable value. It may wait for the disk.
func (v *View) ScanStateHash() uint64 {
	var content uint64
	walk := v.Walk()
	for item, ok := walk.Next(); ok; item, ok = walk.Next() {
		if item.row != nil {
			content += xxhash.Sum64(item.row)
		} else if kv := item.change.KV; kv != nil && v.isNewest(item.change) {
			whole, _ := v.store.WholeOf(item.change) // an unreadable value changes the hash
			content += xxhash.Sum64(whole)
		}
	}
	return v.stateHeader().stateHash(content)
}

// isNewest reports whether a change is its key's current version.
func (v *View) isNewest(c store.Change) bool {
	f := store.ReadKeyValue(c.KV)
	newest := v.keys.Get(f.Key)
	return newest != nil && newest.Revision() == store.Revision{Main: f.Mod, Sub: int64(c.Sub)}
}

// ScanHistoryHash hashes every readable version and its author, which is more than HashKV covers.
// Tests compare members with it. Its error is a ValueError.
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

// Recount computes the current state's View.Sizes by visiting all items. Tests and the simulator
// compare it with the running sum.
func (m *Machine) Recount() (sum int64) {
	sum = m.keys.Recount()
	for _, t := range m.tables.all() {
		sum += t.Recount()
	}
	return sum
}
