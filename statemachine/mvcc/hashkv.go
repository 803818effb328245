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
// bumped, if not 0, is a revision to which a restore has bumped an etcd cluster, and at which etcd
// has an empty row. If it is compacted here, etcdutl has written that row, and no compaction
// removes it. Otherwise it is the tombstone with which a saved snapshot ends after a gap.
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
	h := rowHasher{pacer: v.pacer, pending: []byte("key")}
	keptAt := rev
	if v.countAt(AllKeys(), rev) == 0 {
		keptAt = v.compacted // as etcd does
	}
	kept := v.sortedAt(keptAt, v.compacted)
	for ; len(kept) > 0 && kept[0].main < bumped; kept = kept[1:] {
		h.add(v.store.At(kept[0].chain, keptAt))
	}
	if bumped > 0 && bumped <= v.compacted {
		h.addRowKey(store.Revision{Main: bumped})
	}
	for ; len(kept) > 0 && v.Err() == nil; kept = kept[1:] {
		h.add(v.store.At(kept[0].chain, keptAt))
	}
	pos := v.log.Find(v.compacted + 1)
	addChangesUpTo := func(last int64) {
		for end := v.log.Find(last + 1); pos < end && v.Err() == nil; pos++ {
			h.add(v.log.At(pos))
		}
	}
	if bumped > max(0, v.compacted) && bumped <= rev {
		addChangesUpTo(bumped)
		h.addRowKey(store.Revision{Main: bumped})
		h.pending = append(h.pending, 't')
	}
	addChangesUpTo(rev)
	h.flush()
	return h.crc, v.compacted, v.Err()
}

// hashBatchBytes is the input from which a CRC runs at full speed, which is several times that for
// one small row.
const hashBatchBytes = 4 << 10

// rowHasher hashes versions as rows of etcd's key bucket.
type rowHasher struct {
	crc     uint32
	pending []byte // not in crc yet
	pacer   *Pacer
}

// add hashes one row. The row's key is the revision, followed by 't' for a tombstone. The value of
// a tombstone has only the deleted key.
func (h *rowHasher) add(v *store.Version) {
	if !h.pacer.spend(visitBytes) {
		return
	}
	main, tombstone := v.ModRevision()
	h.addRowKey(store.Revision{Main: main, Sub: int64(v.Sub())})
	switch kv := v.KV(); {
	case tombstone:
		row := store.KeyValue{Key: v.Key()}
		h.pending = row.Append(append(h.pending, 't'))
	case v.External() || len(kv) >= hashBatchBytes:
		h.flush()
		h.crc = v.UpdateCRC(h.crc)
	default:
		h.pending = append(h.pending, kv...)
	}
	if len(h.pending) >= hashBatchBytes {
		h.flush()
	}
}

// addRowKey adds a revision in etcd's encoding.
func (h *rowHasher) addRowKey(r store.Revision) {
	b := binary.BigEndian.AppendUint64(h.pending, uint64(r.Main))
	h.pending = binary.BigEndian.AppendUint64(append(b, '_'), uint64(r.Sub))
}

func (h *rowHasher) flush() {
	h.crc = crc32.Update(h.crc, castagnoli, h.pending)
	h.pending = h.pending[:0]
}
