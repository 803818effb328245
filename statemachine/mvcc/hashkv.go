package mvcc

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/detcd/detcd/statemachine/store"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// HashKV returns etcd's hash of the keys at rev (0 means the current revision), and of their
// changes since the compact revision. Members with the same history and compact revision have the
// same hash, and so has etcd. The progress of the compaction sweep does not affect it. Its errors
// are ErrGRPCCompacted and ErrGRPCFutureRev.
//
// The hash is the CRC-32C of "key", the name of etcd's bucket, followed by each row in order: the
// revision in etcd's encoding, and the stored key-value. The rows are the versions up to the
// compact revision that a read at rev sees, and all later changes up to rev.
//
// bumped, if not 0, is a revision to which a restore has bumped an etcd cluster, and which is
// compacted here. etcdutl writes an empty row at that revision, and no compaction removes it.
//
// HashKV visits all keys and changes, and allocates 16 bytes per key. Do not call it in the event
// loop.
func (v *View) HashKV(rev, bumped int64) (hash uint32, compactRevision int64, err error) {
	rev = max(rev, 0)
	if err := v.CheckRevision(rev); err != nil {
		return 0, 0, err
	}
	if rev == 0 {
		rev = v.rev
	}
	h := rowHasher{pacer: v.pacer, crc: crc32.Update(0, castagnoli, []byte("key"))}
	keptAt := rev
	if v.countAt(AllKeys(), rev) == 0 {
		keptAt = v.compacted // as etcd does
	}
	kept := v.sortedAt(keptAt, v.compacted)
	for ; len(kept) > 0 && kept[0].main < bumped; kept = kept[1:] {
		h.add(v.store.At(kept[0].chain, keptAt))
	}
	if bumped > 0 {
		h.crc = crc32.Update(h.crc, castagnoli, h.rowKey(store.Revision{Main: bumped}))
	}
	for ; len(kept) > 0 && v.Err() == nil; kept = kept[1:] {
		h.add(v.store.At(kept[0].chain, keptAt))
	}
	for pos := v.log.Find(v.compacted + 1); pos < v.log.End() && v.Err() == nil; pos++ {
		ver := v.log.At(pos)
		if ver.Main() > rev {
			break
		}
		h.add(ver)
	}
	return h.crc, v.compacted, v.Err()
}

// rowHasher hashes versions as rows of etcd's key bucket.
type rowHasher struct {
	crc   uint32
	buf   []byte
	pacer *Pacer
}

// add hashes one row. The row's key is the revision, followed by 't' for a tombstone. The value of
// a tombstone has only the deleted key.
func (h *rowHasher) add(v *store.Version) {
	if !h.pacer.spend(visitBytes) {
		return
	}
	b := h.rowKey(v.Revision())
	if v.Deleted() {
		row := store.KeyValue{Key: v.Key()}
		b = row.Append(append(b, 't'))
		h.crc = crc32.Update(h.crc, castagnoli, b)
	} else {
		h.crc = v.UpdateCRC(crc32.Update(h.crc, castagnoli, b))
	}
	h.buf = b
}

// rowKey returns a revision in etcd's encoding.
func (h *rowHasher) rowKey(r store.Revision) []byte {
	b := binary.BigEndian.AppendUint64(h.buf[:0], uint64(r.Main))
	return binary.BigEndian.AppendUint64(append(b, '_'), uint64(r.Sub))
}
