// Package table implements the ordered, replicated sets that the state machine keeps beside its
// keys, such as leases, members and users. The package knows no row type: a Schema declares the
// order, encoding and size of a table's rows.
//
// Invariants:
//   - A row is immutable. An update replaces it with a new row.
//   - Every change updates the table's Totals, so the state hash and the size are known in O(1).
//   - A frozen table never changes. Tree nodes are copied on write, so Freeze takes O(1).
//
// One goroutine at a time may use a writable table. Any goroutine may read a frozen table.
package table

import (
	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/statemachine/codec"
)

// rowOverhead is the default size of a row in addition to its record, in bytes. It approximates
// the memory that the row takes in the tree.
const rowOverhead = 40

// Schema declares the rows of a table.
type Schema[T any] struct {
	// Kind is the first byte of each row's record, in snapshots and in the state hash. It is unique
	// among all tables. Zero means that the rows are derived from the keys, and are neither hashed
	// nor stored.
	Kind byte
	// Less orders rows by key. Two rows have the same key if neither is less than the other.
	Less func(a, b T) bool
	// Append and Decode define the encoding of a row, which is stored on disk and hashed. Both are
	// nil if Kind is zero.
	Append func(row T, b []byte) []byte
	Decode func(d *codec.Decoder) T
	// Size returns the bytes that a row adds to Totals.Bytes. If it is nil, a row adds the length
	// of its record plus rowOverhead.
	Size func(row T) int64
	// Weight returns the amount that a row adds to Table.Weight, for a table with a limit of its
	// own. If it is nil, rows have no weight.
	Weight func(row T) int
}

// Totals are running sums over the rows of one or more tables. The zero value is ready for use.
type Totals struct {
	hash  uint64
	bytes int64
}

// Hash returns the sum of the hashes of all records.
func (t *Totals) Hash() uint64 { return t.hash }

// Bytes returns the sum of the sizes of all rows.
func (t *Totals) Bytes() int64 { return t.bytes }

// Any is the part of a Table that does not depend on the row type.
type Any interface {
	Kind() byte
	Freeze()
	Cursor() Cursor
	Load(d *codec.Decoder) bool
	Recount() int64
	CheckConsistency() error
}

// Table is a set of rows, ordered by key. A lookup takes a row in which only the key is set.
type Table[T any] struct {
	schema  *Schema[T]
	rows    rows[T]
	hash    uint64
	changes uint64
	writer  *writer[T] // nil if the table is frozen
}

// writer is the state that only a writable table has.
type writer[T any] struct {
	totals  *Totals
	frozen  rows[T] // the result of the last Freeze
	dirty   bool    // a row has changed since the last Freeze
	scratch []byte
	bytes   int64 // this table's share of totals.bytes
	weight  int   // of all rows
}

// New returns an empty, writable table that accounts for its rows in totals.
func New[T any](totals *Totals, schema Schema[T]) Table[T] {
	return Table[T]{
		schema: &schema,
		rows:   newRows(schema.Less),
		writer: &writer[T]{totals: totals, dirty: true},
	}
}

// Kind returns Schema.Kind.
func (t *Table[T]) Kind() byte { return t.schema.Kind }

// Len returns the number of rows.
func (t *Table[T]) Len() int { return t.rows.Len() }

// Get returns the row with the given key.
func (t *Table[T]) Get(key T) (row T, ok bool) { return t.rows.Get(key) }

// Has reports whether a row has the given key.
func (t *Table[T]) Has(key T) bool {
	_, ok := t.rows.Get(key)
	return ok
}

// Scan calls f with each row in order, until f returns false.
func (t *Table[T]) Scan(f func(T) bool) { t.rows.Scan(f) }

// Ascend is like Scan, but starts at the first row that is not less than key.
func (t *Table[T]) Ascend(key T, f func(T) bool) { t.rows.Ascend(key, f) }

// Rows returns all rows in order, in a new slice.
func (t *Table[T]) Rows() []T { return t.rows.Items() }

// RowHash returns the amount that a row adds to Totals.Hash. The table's Kind must not be zero.
func (t *Table[T]) RowHash(row T) uint64 {
	return xxhash.Sum64(t.schema.Append(row, []byte{t.schema.Kind}))
}

// Hash returns this table's share of Totals.Hash.
func (t *Table[T]) Hash() uint64 { return t.hash }

// Changes returns a number that rises with every change. Copies of one table with the same number
// have the same rows. It is not replicated.
func (t *Table[T]) Changes() uint64 { return t.changes }

// Bytes returns this table's share of Totals.Bytes. The table must be writable.
func (t *Table[T]) Bytes() int64 { return t.writer.bytes }

// Weight returns the sum of the weights of all rows. The table must be writable.
func (t *Table[T]) Weight() int { return t.writer.weight }

// Put inserts a row, or replaces the row with the same key.
func (t *Table[T]) Put(row T) {
	old, replaced := t.rows.Set(row)
	if replaced {
		t.account(old, false)
	}
	t.account(row, true)
}

// Delete removes the row with the given key, if there is one.
func (t *Table[T]) Delete(key T) {
	old, ok := t.rows.Delete(key)
	if ok {
		t.account(old, false)
	}
}

// Replace removes all rows, and inserts the given ones.
func (t *Table[T]) Replace(rows []T) {
	for _, old := range t.Rows() {
		t.Delete(old)
	}
	for _, row := range rows {
		t.Put(row)
	}
}

// Load decodes a row and inserts it. It returns false, and changes nothing, if the row is
// malformed or does not sort after all other rows.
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

// Freeze turns t, which must be a copy of a writable Table value, into a read-only snapshot of the
// current rows. The original stays writable.
func (t *Table[T]) Freeze() {
	if t.writer.dirty {
		t.writer.frozen = t.rows.clone()
		t.writer.dirty = false
	}
	t.rows = t.writer.frozen
	t.writer = nil
}

// Recount computes this table's share of Totals.Bytes from its rows.
func (t *Table[T]) Recount() (sum int64) {
	t.rows.Scan(func(row T) bool {
		recordLen := 0
		if t.schema.Kind != 0 {
			recordLen = 1 + len(t.schema.Append(row, nil))
		}
		sum += t.size(row, recordLen)
		return true
	})
	return sum
}

// account updates the running sums for a row that was added or removed.
func (t *Table[T]) account(row T, added bool) {
	w := t.writer
	var hash uint64
	if t.schema.Kind != 0 {
		w.scratch = t.schema.Append(row, append(w.scratch[:0], t.schema.Kind))
		hash = xxhash.Sum64(w.scratch)
	}
	size := t.size(row, len(w.scratch))
	weight := 0
	if t.schema.Weight != nil {
		weight = t.schema.Weight(row)
	}
	if !added {
		hash = -hash
		size = -size
		weight = -weight
	}
	t.hash += hash
	t.changes++
	w.totals.hash += hash
	w.totals.bytes += size
	w.bytes += size
	w.weight += weight
	w.dirty = true
}

// size returns the bytes that a row adds to Totals.Bytes. recordLen includes the kind byte.
func (t *Table[T]) size(row T, recordLen int) int64 {
	switch {
	case t.schema.Size != nil:
		return t.schema.Size(row)
	case t.schema.Kind == 0:
		return 0
	}
	return int64(recordLen) + rowOverhead
}
