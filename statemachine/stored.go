package statemachine

import (
	"math"
	"slices"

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
	view *View
	base baseByRevision
	pos  int64
	// ahead are the changes before pos that were looked up, and not visited yet. They lie in room.
	ahead []*store.Version
	room  [store.TouchedMost]*store.Version
	// OnlySizes has each Stored.KeyValue be of the right size, and have no meaning: values that are not
	// in memory need not be read.
	OnlySizes bool
	blank     []byte
	// last is what Next has visited last; again says that it is to do so once more.
	last  *store.Version
	again bool
}

// storedRoom is how many versions of the base a StoredCursor knows at a time: 32 MiB of pointers. Where there are more, all keys are looked at again for each half as many.
const storedRoom = 4 << 20

// Stored begins a visit.
func (v *View) Stored() *StoredCursor {
	return &StoredCursor{view: v, base: baseByRevision{view: v, room: storedRoom, more: true}, pos: v.log.Begin()}
}

// Rewind begins again. That may be cheaper than a new cursor.
func (c *StoredCursor) Rewind() {
	c.base.rewind()
	c.pos, c.ahead = c.view.log.Begin(), nil
}

// nextChange returns nil after the last.
func (c *StoredCursor) nextChange() *store.Version {
	if len(c.ahead) == 0 {
		c.ahead = c.room[:min(store.TouchedMost, c.view.log.End()-c.pos)]
		for i := range c.ahead {
			c.ahead[i] = c.view.log.At(c.pos + int64(i))
		}
		store.Touch(c.ahead)
		if c.pos += int64(len(c.ahead)); len(c.ahead) == 0 {
			return nil
		}
	}
	v := c.ahead[0]
	c.ahead = c.ahead[1:]
	return v
}

// Next returns the next version or deletion; false after the last. Its bytes are not to be changed. It
// may wait for the disk; its error is a ValueError.
func (c *StoredCursor) Next() (s Stored, ok bool, err error) {
	if !c.again {
		if c.last = c.base.next(); c.last == nil {
			c.last = c.nextChange()
		}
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
	s.KeyValue, err = c.view.keys.store.Whole(v)
	return s, err == nil, err
}

// Again has Next read the same version once more, as after an error.
func (c *StoredCursor) Again() { c.again = true }

// baseByRevision visits the base of a view in the order of revisions. The trees have the order of keys. So it goes over all of them, keeps the next few, and goes over them again.
type baseByRevision struct {
	view  *View
	room  int              // of known
	known []*store.Version // in order
	at    int              // the next one of known
	more  bool             // there may be others after known
	seen  Revision         // all up to here were known before
}

func (b *baseByRevision) rewind() {
	b.at = 0
	if b.seen != (Revision{}) {
		b.known, b.more, b.seen = b.known[:0], true, Revision{}
	}
}

// next returns nil at the end.
func (b *baseByRevision) next() *store.Version {
	if b.at == len(b.known) && b.more {
		if b.at > 0 {
			b.seen = b.known[b.at-1].Revision()
		}
		b.look()
	}
	if b.at == len(b.known) {
		return nil
	}
	b.at++
	return b.known[b.at-1]
}

// look finds the versions that come after those seen: all of them, or as many as there is room for.
func (b *baseByRevision) look() {
	b.known, b.at, b.more = b.known[:0], 0, false
	if b.view.compacted <= 1 {
		return // nothing was written before that
	}
	end := Revision{Main: math.MaxInt64} // what comes from here on is for another time
	keys := newBaseIterator(b.view)
	for v := keys.next(); v != nil; v = keys.next() {
		switch at := v.Revision(); {
		case at.Compare(b.seen) <= 0:
			continue
		case at.Compare(end) >= 0:
			b.more = true
			continue
		}
		b.known = append(b.known, v)
		if len(b.known) == b.room {
			b.sort()
			end = b.known[b.room/2].Revision()
			b.known, b.more = b.known[:b.room/2], true
		}
	}
	b.sort()
}

func (b *baseByRevision) sort() {
	slices.SortFunc(b.known, func(a, o *store.Version) int { return a.Revision().Compare(o.Revision()) })
}
