package statemachine

import (
	"slices"

	"github.com/detcd/detcd/statemachine/internal/mvcc"
	"github.com/detcd/detcd/statemachine/internal/table"
	"github.com/detcd/detcd/statemachine/store"
)

// Kinds of items of a walk, which are also those of a snapshot's records. The rows of a table have its letter; see tables.go.
const (
	headItem  = 'H'
	baseItem  = 'B'
	eventItem = 'E'

	// referenceKindOffset is what the kind of a snapshot's record has more where the value is named, and not there.
	referenceKindOffset = 'b' - 'B'
)

// Item is one thing that is replicated, as a Walk finds it and a Builder takes it.
type Item struct {
	kind   byte
	head   *stateHeader // of a headItem
	change store.Change // of a baseItem or an eventItem
	row    []byte       // of a row: its letter and its encoding
}

// Walk goes over everything that is replicated, each thing once, in one order:
//
//  1. the head;
//  2. the base: of each key the version from before the compacted revision that is visible at it, in the order of keys;
//  3. the changes from the compacted revision on, as they happened;
//  4. the rows of each table in its order, the tables in the order of tables.all.
//
// The order and the items depend on the log alone, not on how far compaction has got in this member's memory. Whoever walks
// keeps the view pinned.
type Walk struct {
	view     *View
	stage    byte // the kind of the items that come next; 0: rows
	base     mvcc.BaseIterator
	pos, end int64       // in the event log
	tables   []table.Any // not begun yet
	rows     table.Cursor
	scratch  []byte
}

// Walk begins a walk, in O(1).
func (v *View) Walk() *Walk {
	w := &Walk{view: v, stage: headItem, base: v.keys.Base(), tables: v.tables.all()}
	w.pos, w.end = v.keys.LogBounds()
	return w
}

// Next returns the next item; false after the last. A row is valid until the following call.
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
			if row, ok := w.rows.Next(w.scratch[:0]); ok {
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

// Stored is one version of a key, or the deletion of a key, as a backup has it.
type Stored struct {
	Revision
	Key []byte
	// KeyValue is the encoded mvccpb.KeyValue. Nil: the key was deleted.
	KeyValue []byte
}

// StoredCursor visits everything of the keys that can be read in a view, in the order of revisions: first the base (see Walk), then all changes since. It keeps no more
// than a bounded number of words, however many keys there are. The view stays pinned while the cursor is in use.
type StoredCursor struct {
	view     *View
	versions mvcc.Cursor
	// OnlySizes has each Stored.KeyValue be of the right size, and have no meaning: values that are not
	// in memory need not be read.
	OnlySizes   bool
	placeholder []byte
	// last is what Next has visited last; again says that it is to do so once more.
	last   *store.Version
	repeat bool
}

// Stored begins a visit.
func (v *View) Stored() *StoredCursor { return &StoredCursor{view: v, versions: v.keys.Cursor()} }

// Rewind begins again. That may be cheaper than a new cursor.
func (c *StoredCursor) Rewind() { c.versions.Rewind() }

// Next returns the next version or deletion; false after the last. Its bytes are not to be changed. It
// may wait for the disk; its error is a ValueError.
func (c *StoredCursor) Next() (s Stored, ok bool, err error) {
	if !c.repeat {
		c.last = c.versions.Next()
	}
	v := c.last
	if c.repeat = false; v == nil {
		return Stored{}, false, nil
	}
	main, tombstone := v.Made()
	s = Stored{Revision: Revision{Main: main, Sub: int64(v.Sub())}, Key: v.Key()}
	if tombstone {
		return s, true, nil
	}
	if c.OnlySizes && v.Outside() {
		c.placeholder = slices.Grow(c.placeholder[:0], v.Size())[:v.Size()]
		s.KeyValue = c.placeholder
		return s, true, nil
	}
	s.KeyValue, err = c.view.store.Whole(v)
	return s, err == nil, err
}

// Again has Next read the same version once more, as after an error.
func (c *StoredCursor) Again() { c.repeat = true }
