package statemachine

import (
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/table"
)

// The kinds of a walk's items, and of snapshot records. Each table has its own; see tables.go.
const (
	headItem  = 'H'
	baseItem  = 'B'
	eventItem = 'E'

	// referenceKindOffset is added to the kind of a record that references a value file.
	referenceKindOffset = 'b' - 'B'
	// storedKindOffset is added to the kind of a record with a value's stored form.
	storedKindOffset = 'p' - 'B'
)

// Item is one element of the replicated state. A Walk produces it, and a Builder consumes it.
type Item struct {
	kind   byte
	head   *stateHeader // of a headItem
	change store.Change // of a baseItem or an eventItem
	row    []byte       // of a table row: its kind and encoding
}

// Walk iterates over the whole replicated state in a fixed order:
//
//  1. the head;
//  2. the base: the versions older than the compact revision and visible at it, by key;
//  3. the changes from the compact revision on, by revision;
//  4. the rows of each table, in the order of tables.all.
//
// The items and their order depend only on the Raft log, not on this member's progress in removing
// compacted versions. The caller keeps the view pinned.
type Walk struct {
	view     *View
	stage    byte // the kind of the next items; 0 for rows
	base     mvcc.BaseIterator
	pos, end int64       // in the event log
	tables   []table.Any // not started yet
	rows     table.Cursor
	scratch  []byte
}

// Walk starts a walk, in O(1).
func (v *View) Walk() *Walk {
	w := &Walk{view: v, stage: headItem, base: v.keys.Base(), tables: v.tables.all()}
	w.pos, w.end = v.keys.LogBounds()
	return w
}

// Next returns the next item, or false after the last. A row is valid until the following call.
func (w *Walk) Next() (Item, bool) {
	switch w.stage {
	case headItem:
		w.stage = baseItem
		return Item{kind: headItem, head: new(w.view.stateHeader())}, true
	case baseItem:
		if v := w.base.Next(); v != nil {
			return Item{kind: baseItem, change: v.Change()}, true
		}
		w.stage = eventItem
		fallthrough
	case eventItem:
		if w.pos < w.end {
			w.pos++
			return Item{kind: eventItem, change: w.view.keys.LogAt(w.pos - 1).Change()}, true
		}
		w.stage = 0
	}
	return w.nextRow()
}

func (w *Walk) nextRow() (Item, bool) {
	for {
		if w.rows != nil {
			if row, ok := w.rows.Next(mark.Recycle(w.scratch)); ok {
				w.scratch = row
				return Item{kind: row[0], row: row}, true
			}
			w.rows = nil
		}
		if len(w.tables) == 0 {
			return Item{}, false
		}
		if w.tables[0].Kind() != 0 {
			w.rows = w.tables[0].Cursor()
		}
		w.tables = w.tables[1:]
	}
}

// Stored is a version or a tombstone, as an etcd snapshot file holds it.
type Stored struct {
	store.Revision
	Key []byte
	// KeyValue is the encoded mvccpb.KeyValue, or nil for a tombstone.
	KeyValue []byte
}

// StoredCursor visits a view's readable versions in revision order: first the base (see Walk), then
// all later changes. It takes 16 bytes per key. The caller keeps the view pinned.
type StoredCursor struct {
	view     *View
	versions mvcc.Cursor
	// OnlySizes avoids reading external values. Their Stored.KeyValue has the right size, but
	// arbitrary contents.
	OnlySizes   bool
	placeholder []byte
	// last is the last version visited. If repeat is set, Next returns it again.
	last   *store.Version
	repeat bool
}

// Stored returns a cursor at the first version.
func (v *View) Stored() *StoredCursor { return &StoredCursor{view: v, versions: v.keys.Cursor()} }

// Rewind restarts the cursor, which may be cheaper than a new one.
func (c *StoredCursor) Rewind() { c.versions.Rewind() }

// Next returns the next version or tombstone, or false after the last. The caller must not modify
// its bytes. It may wait for the disk; its error is a ValueError.
func (c *StoredCursor) Next() (s Stored, ok bool, err error) {
	if !c.repeat {
		c.last = c.versions.Next()
	}
	v := c.last
	c.repeat = false
	if v == nil {
		return Stored{}, false, nil
	}
	main, tombstone := v.ModRevision()
	s = Stored{Revision: store.Revision{Main: main, Sub: int64(v.Sub())}, Key: v.Key()}
	if tombstone {
		return s, true, nil
	}
	if c.OnlySizes && v.External() {
		c.placeholder = slices.Grow(c.placeholder[:0], v.Size())[:v.Size()]
		s.KeyValue = c.placeholder
		return s, true, nil
	}
	s.KeyValue, err = c.view.store.WholeOf(v.Change())
	return s, err == nil, err
}

// Repeat makes Next return the same version again, for a retry.
func (c *StoredCursor) Repeat() { c.repeat = true }
