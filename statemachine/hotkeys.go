package statemachine

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/internal/codec"
	"github.com/detcd/detcd/statemachine/internal/entry"
	"github.com/detcd/detcd/statemachine/internal/table"
)

// A key that is written often would have changed again each time that a request comes with new
// findings. So the keys of a request that is put off are contested for a while: the state keeps a
// copy of each long value that is put there. The next findings cover all that is older, and the
// copies all that is newer. Nobody who writes has to wait.
//
// A copy is of use only to tries that have begun before it was made, and a contest only to the try
// that follows it. So where there are too many, the oldest go.

// hotRange is a contested range, or one contested key.
type hotRange struct {
	key, end  string // as in a request
	largeSize int    // as in findings
	lifetime
}

// valueCopy is the value of a contested key's newest version.
type valueCopy struct {
	key   string
	value []byte
	lifetime
}

// lifetime is the revision at which a row was made, and the one after which it is over.
type lifetime struct{ created, expires int64 }

func (l lifetime) rowLifetime() lifetime { return l }

// Single keys come first, so that the few ranges are found together.
func (r hotRange) less(o hotRange) bool {
	return cmp.Or(cmp.Compare(r.end, o.end), cmp.Compare(r.key, o.key)) < 0
}

func (c valueCopy) less(o valueCopy) bool { return c.key < o.key }

func (r hotRange) append(b []byte) []byte {
	b = codec.AppendString(codec.AppendString(b, r.key), r.end)
	return r.lifetime.append(binary.AppendUvarint(b, uint64(r.largeSize)))
}

func (c valueCopy) append(b []byte) []byte {
	return c.lifetime.append(codec.AppendString(codec.AppendString(b, c.key), c.value))
}

func (l lifetime) append(b []byte) []byte {
	return binary.AppendVarint(binary.AppendVarint(b, l.created), l.expires)
}

func decodeHotRange(d *codec.Decoder) hotRange {
	return hotRange{d.Text(), d.Text(), int(d.Uvarint()), lifetime{d.Varint(), d.Varint()}}
}

func decodeValueCopy(d *codec.Decoder) valueCopy {
	return valueCopy{d.Text(), bytes.Clone(d.Bytes()), lifetime{d.Varint(), d.Varint()}}
}

// These decide what an entry does, so they are the same on all members: no options.
const (
	// Where the contests, or the copies, weigh more than maxTableWeight, the newest evictToWeight stay.
	maxTableWeight, evictToWeight = 12 << 20, 8 << 20
	// keyWeight and rangeWeight bound how many there are. Each put looks at all ranges.
	keyWeight, rangeWeight = 1 << 10, 16 << 10
	// A contest lasts hotLagFactor times as many revisions as the request's way has taken, within
	// these bounds. So a next try that is slower gets more time.
	hotLagFactor, minHotRevisions, maxHotRevisions = 4, 64, 1 << 20
	// expiryInterval is how many revisions share the cost of one look at all rows.
	expiryInterval = 32
)

func (r hotRange) weight() int {
	if r.end != "" {
		return rangeWeight + len(r.key) + len(r.end)
	}
	return keyWeight + len(r.key)
}

func (c valueCopy) weight() int { return keyWeight + len(c.key) + len(c.value) }

var markReadSetConflict = mark.New("a request is put off, as a long value has changed since it was read")

// markHotKeys has the keys be contested that a request depends on.
func (m *Machine) markHotKeys(r *pb.InternalRaftRequest, readSet *entry.ReadSet) {
	markReadSetConflict.Hit()
	lag := max(0, m.Revision()-readSet.Revision)
	expires := m.Revision() + min(minHotRevisions+hotLagFactor*lag, maxHotRevisions)
	entry.VisitDependencies(r, func(d entry.Dependency) {
		if d.MayReadLarge(readSet.LargeSize) {
			hot := hotRange{string(d.Key), string(d.End), readSet.LargeSize, lifetime{m.Revision(), expires}}
			if old, ok := m.hotRanges.Get(hot); ok {
				hot.largeSize, hot.expires = min(hot.largeSize, old.largeSize), max(hot.expires, old.expires)
			}
			putAndEvict(&m.hotRanges, hot)
		}
	})
}

// copyIfHot is told of each put, and with main 0 of each deletion.
func (m *Machine) copyIfHot(key, value []byte, main int64) {
	if m.hotRanges.Len()+m.copies.Len() == 0 {
		return
	}
	row := valueCopy{key: string(key), lifetime: lifetime{created: main}}
	if m.copies.Delete(row); main == 0 {
		return
	}
	if hot, ok := m.hotRanges.Get(hotRange{key: row.key}); ok && len(value) >= hot.largeSize {
		row.expires = hot.expires
	}
	m.hotRanges.Ascend(hotRange{end: "\x00"}, func(hot hotRange) bool {
		if len(value) >= hot.largeSize && hot.key <= row.key && (hot.end == "\x00" || row.key < hot.end) {
			row.expires = max(row.expires, hot.expires)
		}
		return true
	})
	if row.expires >= main {
		row.value = bytes.Clone(value)
		putAndEvict(&m.copies, row)
	}
}

// expiringRow is a contest or a copy.
type expiringRow interface{ rowLifetime() lifetime }

var markHotRowsEvicted = mark.Staged("the oldest contests, or copies of values, make room for newer ones")

// putAndEvict enters a row, and has the oldest ones make room. One stays, whatever it weighs.
func putAndEvict[T expiringRow](t *table.Table[T], row T) {
	if t.Put(row); t.Weight() <= maxTableWeight {
		return
	}
	markHotRowsEvicted.Hit()
	rows := t.Rows()
	slices.SortStableFunc(rows, func(a, b T) int { return cmp.Compare(a.rowLifetime().created, b.rowLifetime().created) })
	for ; t.Weight() > evictToWeight && len(rows) > 1; rows = rows[1:] {
		t.Delete(rows[0])
	}
}

// expireHotKeys is told of each new revision.
func (m *Machine) expireHotKeys() {
	if m.Revision()%expiryInterval == 0 && m.hotRanges.Len()+m.copies.Len() > 0 {
		removeExpired(&m.hotRanges, m.Revision())
		removeExpired(&m.copies, m.Revision())
	}
}

var markHotRowExpired = mark.New("a key is contested no more")

func removeExpired[T expiringRow](t *table.Table[T], rev int64) {
	var expired []T
	t.Scan(func(row T) bool {
		if row.rowLifetime().expires < rev {
			expired = append(expired, row)
		}
		return true
	})
	for _, row := range expired {
		markHotRowExpired.Hit()
		t.Delete(row)
	}
}
