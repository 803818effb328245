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

// contest is a contested range, or one contested key.
type contest struct {
	key, end string // as in a request
	long     int    // as in findings
	period
}

// valueCopy is the value of a contested key's newest version.
type valueCopy struct {
	key   string
	value []byte
	period
}

// period is the revision at which a row was made, and the one after which it is over.
type period struct{ main, until int64 }

func (t period) lasts() period { return t }

// Single keys come first, so that the few ranges are found together.
func (c contest) before(o contest) bool {
	return cmp.Or(cmp.Compare(c.end, o.end), cmp.Compare(c.key, o.key)) < 0
}

func (c valueCopy) before(o valueCopy) bool { return c.key < o.key }

func (c contest) append(b []byte) []byte {
	b = codec.AppendString(codec.AppendString(b, c.key), c.end)
	return c.period.append(binary.AppendUvarint(b, uint64(c.long)))
}

func (c valueCopy) append(b []byte) []byte {
	return c.period.append(codec.AppendString(codec.AppendString(b, c.key), c.value))
}

func (t period) append(b []byte) []byte {
	return binary.AppendVarint(binary.AppendVarint(b, t.main), t.until)
}

func decodeContest(d *codec.Decoder) contest {
	return contest{d.Text(), d.Text(), int(d.Uvarint()), period{d.Varint(), d.Varint()}}
}

func decodeValueCopy(d *codec.Decoder) valueCopy {
	return valueCopy{d.Text(), bytes.Clone(d.Bytes()), period{d.Varint(), d.Varint()}}
}

// These decide what an entry does, so they are the same on all members: no options.
const (
	// Where the contests, or the copies, weigh more than weightMost, the newest weightKept stay.
	weightMost, weightKept = 12 << 20, 8 << 20
	// keyWeight and rangeWeight bound how many there are. Each put looks at all ranges.
	keyWeight, rangeWeight = 1 << 10, 16 << 10
	// A contest lasts contestLags times as many revisions as the request's way has taken, within
	// these bounds. So a next try that is slower gets more time.
	contestLags, contestLeast, contestMost = 4, 64, 1 << 20
	// endEvery is how many revisions share the cost of one look at all rows.
	endEvery = 32
)

func (c contest) weight() int {
	if c.end != "" {
		return rangeWeight + len(c.key) + len(c.end)
	}
	return keyWeight + len(c.key)
}

func (c valueCopy) weight() int { return keyWeight + len(c.key) + len(c.value) }

var markPutOff = mark.New("a request is put off, as a long value has changed since it was read")

// putOff has the keys be contested that a request depends on.
func (m *Machine) putOff(r *pb.InternalRaftRequest, f *entry.ReadSet) {
	markPutOff.Hit()
	lag := max(0, m.Revision()-f.Revision)
	until := m.Revision() + min(contestLeast+contestLags*lag, contestMost)
	entry.VisitDependencies(r, func(d entry.Dependency) {
		if d.MayReadLarge(f.LargeSize) {
			c := contest{string(d.Key), string(d.End), f.LargeSize, period{m.Revision(), until}}
			if old, ok := m.contested.Get(c); ok {
				c.long, c.until = min(c.long, old.long), max(c.until, old.until)
			}
			putNewest(&m.contested, c)
		}
	})
}

// copyIfContested is told of each put, and with main 0 of each deletion.
func (m *Machine) copyIfContested(key, value []byte, main int64) {
	if m.contested.Len()+m.copies.Len() == 0 {
		return
	}
	row := valueCopy{key: string(key), period: period{main: main}}
	if m.copies.Delete(row); main == 0 {
		return
	}
	if c, is := m.contested.Get(contest{key: row.key}); is && len(value) >= c.long {
		row.until = c.until
	}
	m.contested.Ascend(contest{end: "\x00"}, func(c contest) bool {
		if len(value) >= c.long && c.key <= row.key && (c.end == "\x00" || row.key < c.end) {
			row.until = max(row.until, c.until)
		}
		return true
	})
	if row.until >= main {
		row.value = bytes.Clone(value)
		putNewest(&m.copies, row)
	}
}

// lasting is a contest or a copy.
type lasting interface{ lasts() period }

var markContestsFull = mark.Staged("the oldest contests, or copies of values, make room for newer ones")

// putNewest enters a row, and has the oldest ones make room. One stays, whatever it weighs.
func putNewest[T lasting](t *table.Table[T], row T) {
	if t.Put(row); t.Weight() <= weightMost {
		return
	}
	markContestsFull.Hit()
	rows := t.Rows()
	slices.SortStableFunc(rows, func(a, b T) int { return cmp.Compare(a.lasts().main, b.lasts().main) })
	for ; t.Weight() > weightKept && len(rows) > 1; rows = rows[1:] {
		t.Delete(rows[0])
	}
}

// endContests is told of each new revision.
func (m *Machine) endContests() {
	if m.Revision()%endEvery == 0 && m.contested.Len()+m.copies.Len() > 0 {
		removeOver(&m.contested, m.Revision())
		removeOver(&m.copies, m.Revision())
	}
}

var markContestOver = mark.New("a key is contested no more")

func removeOver[T lasting](t *table.Table[T], rev int64) {
	var over []T
	t.Scan(func(row T) bool {
		if row.lasts().until < rev {
			over = append(over, row)
		}
		return true
	})
	for _, row := range over {
		markContestOver.Hit()
		t.Delete(row)
	}
}
