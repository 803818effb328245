package statemachine

import (
	"github.com/detcd/detcd/statemachine/internal/mvcc"
	"github.com/detcd/detcd/statemachine/internal/table"
	"github.com/detcd/detcd/statemachine/store"
)

// Kinds of items of a walk, which are also those of a snapshot's records. The rows of a table have its letter; see tables.go.
const (
	headItem  = 'H'
	baseItem  = 'B'
	eventItem = 'E'

	// named is what the kind of a snapshot's record has more where the value is named, and not there.
	named = 'b' - 'B'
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
