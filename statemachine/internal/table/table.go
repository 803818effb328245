package table

import (
	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/btree"

	"github.com/detcd/detcd/statemachine/internal/codec"
)

// table is one replicated set beside the keys; tables.go declares all of them. Its rows are ordered by their keys. A row is never changed: a
// new row takes the place of the old one. Nodes of the tree are copied on write, so a view's copy of a table costs O(1).
//
// A machine's table keeps the books of what it holds: each change goes into the machine's tally. A view's table (see freeze) is only read.
type Table[T any] struct {
	schema *Schema[T]
	rows   rows[T]
	owner  *owner[T] // nil in a view
}

// rows are the tree that a table keeps its rows in. Only New names the type of that tree: a
// package that reads of a generic type compiles all its methods anew. If table had the tree as a
// field, each package that imports this one would compile it for each type of row, which takes
// seconds every time.
type rows[T any] interface {
	Len() int
	Get(key T) (row T, ok bool)
	Set(row T) (old T, replaced bool)
	Delete(key T) (old T, ok bool)
	Max() (row T, ok bool)
	Items() []T
	Scan(f func(T) bool)
	Ascend(from T, f func(T) bool)
	// copied returns a copy in O(1).
	clone() rows[T]
	// iter is for rows that no longer change: after a deletion, an iterator silently skips a row.
	iter() rowIterator[T]
}

type rowIterator[T any] interface {
	Next() bool
	Item() T
}

// tree is a B-tree as rows.
type btreeRows[T any] struct{ *btree.BTreeG[T] }

func (t btreeRows[T]) clone() rows[T] { return btreeRows[T]{t.Copy()} }

func (t btreeRows[T]) iter() rowIterator[T] {
	i := t.Iter()
	return &i
}

// Schema declares what the rows of a table are.
type Schema[T any] struct {
	// letter is the kind of the rows' records, in snapshots and in the state hash. No two tables have the same. 0 means that the rows follow
	// from the keys: they are neither hashed nor written.
	Kind byte
	// before orders rows by their keys. Two rows of which neither is before the other have the same key.
	Less func(a, b T) bool
	// append and read are the row's encoding, which is on disk and in the state hash. Both are nil where letter is 0.
	Append func(row T, b []byte) []byte
	Decode func(d *codec.Decoder) T
	// bytes is what a row counts in View.Sizes. nil: as much as its record, and rowOverhead.
	Size func(row T) int64
	// weight is what a row counts in owner.weight, for a table with a bound of its own. nil: nothing.
	Weight func(row T) int
}

// owner is what only a machine's table has.
type owner[T any] struct {
	totals  *Totals
	frozen  rows[T] // what the last published view has
	changed bool    // since then
	scratch []byte
	bytes   int64 // the table's part of sum
	weight  int   // of all rows
}

// tally is kept while the state changes, so that nobody has to add it up.
type Totals struct {
	content uint64 // sum of the hashes of all items; see hash.go
	bytes   int64  // see View.Sizes
}

func New[T any](sum *Totals, of Schema[T]) Table[T] {
	rows := btree.NewBTreeGOptions(of.Less, btree.Options{Degree: treeDegree, NoLocks: true})
	return Table[T]{schema: &of, rows: btreeRows[T]{rows}, owner: &owner[T]{totals: sum, changed: true}}
}

func (t *Table[T]) Len() int { return t.rows.Len() }

// get returns the row with key's key.
func (t *Table[T]) Get(key T) (row T, ok bool) { return t.rows.Get(key) }

func (t *Table[T]) Has(key T) bool {
	_, ok := t.rows.Get(key)
	return ok
}

// scan calls f with each row, in order, until f returns false.
func (t *Table[T]) Scan(f func(T) bool) { t.rows.Scan(f) }

// from is scan, beginning at the first row that is not before key.
func (t *Table[T]) Ascend(key T, f func(T) bool) { t.rows.Ascend(key, f) }

// list returns all rows, in order, in memory of its own.
func (t *Table[T]) Rows() []T { return t.rows.Items() }

// put enters a row, in place of the one with the same key.
func (t *Table[T]) Put(row T) {
	if old, replaced := t.rows.Set(row); replaced {
		t.account(old, false)
	}
	t.account(row, true)
}

// remove takes out the row with key's key, if it is there.
func (t *Table[T]) Delete(key T) {
	if old, ok := t.rows.Delete(key); ok {
		t.account(old, false)
	}
}

// account keeps the tally.
func (t *Table[T]) account(row T, added bool) {
	var one Totals
	if t.schema.Kind != 0 {
		t.owner.scratch = t.schema.Append(row, append(t.owner.scratch[:0], t.schema.Kind))
		one.content = xxhash.Sum64(t.owner.scratch)
	}
	one.bytes = t.size(row, len(t.owner.scratch))
	weight := 0
	if t.schema.Weight != nil {
		weight = t.schema.Weight(row)
	}
	if !added {
		one, weight = Totals{-one.content, -one.bytes}, -weight
	}
	t.owner.weight += weight
	t.owner.totals.content += one.content
	t.owner.totals.bytes += one.bytes
	t.owner.bytes += one.bytes
	t.owner.changed = true
}

// size is what a row counts in View.Sizes; record is the length of its record, with the letter.
func (t *Table[T]) size(row T, record int) int64 {
	switch {
	case t.schema.Size != nil:
		return t.schema.Size(row)
	case t.schema.Kind == 0:
		return 0
	}
	return int64(record) + rowOverhead
}

// replicated is what all tables have in common, whatever their rows.
type Any interface {
	Kind() byte
	Freeze()
	Cursor() Cursor
	Load(d *codec.Decoder) bool
	Recount() int64
}

func (t *Table[T]) Kind() byte { return t.schema.Kind }

// freeze makes a copy of a machine's table a view's.
func (t *Table[T]) Freeze() {
	if t.owner.changed {
		t.owner.frozen, t.owner.changed = t.rows.clone(), false
	}
	t.rows, t.owner = t.owner.frozen, nil
}

// load enters the row that d holds. It says whether the row could be read and comes after all others.
func (t *Table[T]) Load(d *codec.Decoder) bool {
	row := t.schema.Decode(d)
	if d.Err() != nil {
		return false
	}
	if last, ok := t.rows.Max(); ok && !t.schema.Less(last, row) {
		return false
	}
	t.Put(row)
	return true
}

// recount adds up anew what the rows count in View.Sizes.
func (t *Table[T]) Recount() (sum int64) {
	t.rows.Scan(func(row T) bool {
		record := 0
		if t.schema.Kind != 0 {
			record = 1 + len(t.schema.Append(row, nil))
		}
		sum += t.size(row, record)
		return true
	})
	return sum
}

// Cursor goes over a table's rows in order.
type Cursor interface {
	// next appends the record of the next row, its letter first; false at the end.
	Next(b []byte) ([]byte, bool)
}

type tableCursor[T any] struct {
	schema *Schema[T]
	it     rowIterator[T]
}

func (t *Table[T]) Cursor() Cursor { return &tableCursor[T]{schema: t.schema, it: t.rows.iter()} }

func (c *tableCursor[T]) Next(b []byte) ([]byte, bool) {
	if !c.it.Next() {
		return b, false
	}
	return c.schema.Append(c.it.Item(), append(b, c.schema.Kind)), true
}

// replace has these rows take the place of all.
func (t *Table[T]) Replace(rows []T) {
	for _, old := range t.Rows() {
		t.Delete(old)
	}
	for _, row := range rows {
		t.Put(row)
	}
}

// treeDegree is small because every published view makes the next change of a node copy it.
const treeDegree = 16

const rowOverhead = 40

func (t *Totals) Hash() uint64 { return t.content }

func (t *Totals) Bytes() int64 { return t.bytes }

func (t *Table[T]) Bytes() int64 { return t.owner.bytes }

func (t *Table[T]) Weight() int { return t.owner.weight }

func (t *Table[T]) RowHash(row T) uint64 {
	return xxhash.Sum64(t.schema.Append(row, []byte{t.schema.Kind}))
}
