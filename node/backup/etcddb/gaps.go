package etcddb

import (
	"encoding/binary"
	"fmt"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// gapsRow, in the bucket "meta", lists the revisions that a restored cluster has skipped: the
// bounds of each gap, as big-endian 64-bit numbers. etcd keeps the row, and ignores it.
const gapsRow = "detcdGaps"

func encodeGaps(gaps mvcc.Gaps) (b []byte) {
	for _, g := range gaps {
		b = binary.BigEndian.AppendUint64(b, uint64(g.Last))
		b = binary.BigEndian.AppendUint64(b, uint64(g.Next))
	}
	return b
}

func decodeGaps(b []byte) (gaps mvcc.Gaps, err error) {
	const gapBytes = 16
	if len(b)%gapBytes != 0 {
		return nil, fmt.Errorf("expected a multiple of %d bytes, found %d", gapBytes, len(b))
	}
	for ; len(b) > 0; b = b[gapBytes:] {
		last, next := binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])
		gaps = append(gaps, mvcc.Gap{Last: int64(last), Next: int64(next)})
	}
	return gaps, nil
}

// revisionRow returns a last row for the bucket "key" if nothing was written after a gap, as etcd
// takes its revision from that row. It is a tombstone of the empty key, which no client can see,
// and which etcd's next compaction removes.
func revisionRow(v *statemachine.View) (_ row, needed bool) {
	if v.Gaps().End() != v.Revision() {
		return row{}, false
	}
	key := appendRevision(nil, store.Revision{Main: v.Revision()})
	return row{key: append(key, tombstoneMark)}, true
}
