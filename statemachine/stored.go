package statemachine

import (
	"slices"

	"github.com/detcd/detcd/statemachine/internal/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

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
	OnlySizes bool
	blank     []byte
	// last is what Next has visited last; again says that it is to do so once more.
	last  *store.Version
	again bool
}

// Stored begins a visit.
func (v *View) Stored() *StoredCursor { return &StoredCursor{view: v, versions: v.keys.Cursor()} }

// Rewind begins again. That may be cheaper than a new cursor.
func (c *StoredCursor) Rewind() { c.versions.Rewind() }

// Next returns the next version or deletion; false after the last. Its bytes are not to be changed. It
// may wait for the disk; its error is a ValueError.
func (c *StoredCursor) Next() (s Stored, ok bool, err error) {
	if !c.again {
		c.last = c.versions.Next()
	}
	v := c.last
	if c.again = false; v == nil {
		return Stored{}, false, nil
	}
	main, deletion := v.Made()
	s = Stored{Revision: Revision{Main: main, Sub: int64(v.Sub())}, Key: v.Key()}
	if deletion {
		return s, true, nil
	}
	if c.OnlySizes && v.Outside() {
		c.blank = slices.Grow(c.blank[:0], v.Size())[:v.Size()]
		s.KeyValue = c.blank
		return s, true, nil
	}
	s.KeyValue, err = c.view.store.Whole(v)
	return s, err == nil, err
}

// Again has Next read the same version once more, as after an error.
func (c *StoredCursor) Again() { c.again = true }
