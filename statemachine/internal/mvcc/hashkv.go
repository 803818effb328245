package mvcc

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/detcd/detcd/statemachine/store"
)

// HashKV is etcd's hash of the keys at revision rev (0: the head), with their changes since the compacted revision. It is equal on members that have
// the same history and the same compacted revision, and on an etcd with that history. How much of what was compacted is still in memory
// does not matter. Its errors are ErrGRPCCompacted and ErrGRPCFutureRev. It visits all keys and changes, and keeps a word for each key that did not
// change since the compaction: call it outside of the member's turns.
//
// It is the CRC-32C over the name of etcd's table, "key", and then over each row in order: the revision in etcd's form, and the stored
// key-value. The rows are all changes after the compacted revision, and, from up to that revision, the versions that a read at rev sees.
//
// HashKVBumped is the HashKV of an etcd whose revision a restore has bumped to a revision that is
// compacted here; 0: none has. etcdutl leaves an empty row there, which no compaction removes.
func (v *View) HashKV(rev, bumped int64) (hash uint32, compactRevision int64, err error) {
	rev = max(rev, 0)
	if err := v.CheckRevision(rev); err != nil {
		return 0, 0, err
	}
	if rev == 0 {
		rev = v.rev
	}
	h := rowHash{crc: crc32.Update(0, castagnoli, []byte("key"))}
	kept := v.keptAt(rev)
	for ; len(kept) > 0 && kept[0].Main() < bumped; kept = kept[1:] {
		h.add(kept[0])
	}
	if bumped > 0 {
		h.crc = crc32.Update(h.crc, castagnoli, h.rowKey(store.Revision{Main: bumped}))
	}
	for _, ver := range kept {
		h.add(ver)
	}
	for pos := v.log.Find(v.compacted + 1); pos < v.log.End() && v.log.At(pos).Main() <= rev; pos++ {
		h.add(v.log.At(pos))
	}
	return h.crc, v.compacted, nil
}

// keptAt returns the versions up to the compacted revision that a read at rev sees, in the order of revisions. If such a read sees no key at
// all, they are those that a read at the compacted revision sees, as in etcd.
func (v *View) keptAt(rev int64) (kept []*store.Version) {
	if v.compacted < 0 {
		return nil
	}
	compacted, seen := v.compacted, false
	v.visit(Span{open: true}, rev, func(ver *store.Version) bool {
		seen = true
		if ver.Main() <= compacted {
			kept = append(kept, ver)
		}
		return true
	})
	if !seen {
		v.visit(Span{open: true}, compacted, func(ver *store.Version) bool {
			kept = append(kept, ver)
			return true
		})
	}
	slices.SortFunc(kept, func(a, b *store.Version) int { return a.Revision().Compare(b.Revision()) })
	return kept
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// rowHash hashes changes as rows of etcd's table of keys.
type rowHash struct {
	crc uint32
	buf []byte
}

// add hashes one row. The row's key is the revision: two numbers, and a mark if the row is a deletion. Of a deletion etcd stores only the key that was
// deleted.
func (h *rowHash) add(ver *store.Version) {
	b := h.rowKey(ver.Revision())
	if ver.Deleted() {
		row := store.KeyValue{Key: ver.Key()}
		b = row.Append(append(b, 't'))
		h.crc = crc32.Update(h.crc, castagnoli, b)
	} else {
		h.crc = ver.UpdateCRC(crc32.Update(h.crc, castagnoli, b))
	}
	h.buf = b
}

// rowKey is a revision in etcd's form.
func (h *rowHash) rowKey(r store.Revision) []byte {
	b := binary.BigEndian.AppendUint64(h.buf[:0], uint64(r.Main))
	return binary.BigEndian.AppendUint64(append(b, '_'), uint64(r.Sub))
}
