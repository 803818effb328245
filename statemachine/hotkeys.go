package statemachine

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/table"
)

// A frequently written key could invalidate every retry's read set. So the keys of an aborted
// request become hot for a while: the state keeps a copy of each large value that is written to
// them. The retry's read set covers the older versions, and the copies cover the newer ones.
// Writers never wait.
//
// A copy serves only attempts that began before it was made, and a hot range only the next attempt.
// So the oldest rows are evicted first.

// hotRange is a hot range, or a single hot key.
type hotRange struct {
	key, end  string // as in the API
	largeSize int    // as in logentry.ReadSet
	lifetime
}

// valueCopy is the value of a hot key's newest version.
type valueCopy struct {
	key   string
	value []byte
	lifetime
}

// lifetime is the revision that created a row, and the last one at which it is valid.
type lifetime struct{ created, expires int64 }

func (l lifetime) rowLifetime() lifetime { return l }

// less sorts single keys first, so that the few ranges are adjacent.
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

// These limits affect the result of an entry, so they cannot be configurable.
const (
	// A table that exceeds maxTableWeight evicts its oldest rows, down to evictToWeight.
	maxTableWeight, evictToWeight = 12 << 20, 8 << 20
	// keyWeight and rangeWeight bound the number of rows. Each put visits all ranges.
	keyWeight, rangeWeight = 1 << 10, 16 << 10
	// A range stays hot for minHotRevisions plus hotLagFactor times the read set's age in
	// revisions, up to maxHotRevisions. So a slower request gets more time.
	hotLagFactor, minHotRevisions, maxHotRevisions = 4, 64, 1 << 20
	// expiryInterval is the number of revisions between scans for expired rows.
	expiryInterval = 32
)

func (r hotRange) weight() int {
	if r.end != "" {
		return rangeWeight + len(r.key) + len(r.end)
	}
	return keyWeight + len(r.key)
}

func (c valueCopy) weight() int { return keyWeight + len(c.key) + len(c.value) }

var markReadSetConflict = mark.New(
	"a request is aborted, as a large value has changed since it was read")

// markHotKeys makes the keys hot that an aborted request depends on.
func (m *Machine) markHotKeys(r *pb.InternalRaftRequest, readSet *logentry.ReadSet) {
	markReadSetConflict.Hit()
	lag := max(0, m.Revision()-readSet.Revision)
	expires := m.Revision() + min(minHotRevisions+hotLagFactor*lag, maxHotRevisions)
	logentry.VisitDependencies(r, func(d logentry.Dependency) {
		if d.MayReadLarge(readSet.LargeSize) {
			hot := hotRange{string(d.Key), string(d.End), readSet.LargeSize, lifetime{m.Revision(), expires}}
			if old, ok := m.hotRanges.Get(hot); ok {
				hot.largeSize = min(hot.largeSize, old.largeSize)
				hot.expires = max(hot.expires, old.expires)
			}
			putAndEvict(&m.hotRanges, hot)
		}
	})
}

// copyIfHot updates a key's copy. It is called for each put and, with main 0, each deletion.
func (m *Machine) copyIfHot(key, value []byte, main int64) {
	if m.hotRanges.Len()+m.copies.Len() == 0 {
		return
	}
	row := valueCopy{key: string(key), lifetime: lifetime{created: main}}
	m.copies.Delete(row)
	if main == 0 {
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

// expiringRow is a hotRange or a valueCopy.
type expiringRow interface{ rowLifetime() lifetime }

var markHotRowsEvicted = mark.Staged("the oldest hot ranges or value copies are evicted")

// putAndEvict stores a row, and evicts the oldest ones if the table is full. At least one stays.
func putAndEvict[T expiringRow](t *table.Table[T], row T) {
	t.Put(row)
	if t.Weight() <= maxTableWeight {
		return
	}
	markHotRowsEvicted.Hit()
	rows := t.Rows()
	slices.SortStableFunc(rows, func(a, b T) int { return cmp.Compare(a.rowLifetime().created, b.rowLifetime().created) })
	for ; t.Weight() > evictToWeight && len(rows) > 1; rows = rows[1:] {
		t.Delete(rows[0])
	}
}

// copiesMayOverflow reports whether copies may have been evicted lately. An eviction stops less
// than one value below evictToWeight.
func (v *View) copiesMayOverflow() bool {
	weight := 0
	v.copies.Scan(func(c valueCopy) bool {
		weight += c.weight()
		return true
	})
	return weight > evictToWeight/2
}

// expireHotKeys is called after each new revision.
func (m *Machine) expireHotKeys() {
	if m.Revision()%expiryInterval == 0 && m.hotRanges.Len()+m.copies.Len() > 0 {
		removeExpired(&m.hotRanges, m.Revision())
		removeExpired(&m.copies, m.Revision())
	}
}

var markHotRowExpired = mark.New("a hot range or a value copy expires")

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
