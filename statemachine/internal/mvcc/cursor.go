package mvcc

import (
	"math"
	"slices"

	"github.com/detcd/detcd/statemachine/store"
)

// baseIterator walks the versions of the base in the order of keys.
type BaseIterator struct {
	keys      *merged
	compacted int64
}

func (v *View) Base() BaseIterator {
	return BaseIterator{keys: newMerged(&v.Reader, nil), compacted: v.compacted}
}

// next returns nil at the end.
func (it *BaseIterator) Next() *store.Version {
	if it.compacted <= 1 {
		return nil // nothing was written before that
	}
	for chain, ok := it.keys.next(); ok; chain, ok = it.keys.next() {
		if ver := it.keys.store.At(chain, it.compacted); ver != nil && ver.Main() < it.compacted {
			return ver
		}
	}
	return nil
}

// storedRoom is how many versions of the base a StoredCursor knows at a time: 32 MiB of pointers. Where there are more, all keys are looked at again for each half as many.
const storedRoom = 4 << 20

// nextChange returns nil after the last.
func (c *Cursor) nextChange() *store.Version {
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

// baseByRevision visits the base of a view in the order of revisions. The trees have the order of keys. So it goes over all of them, keeps the next few, and goes over them again.
type baseByRevision struct {
	view  *View
	room  int              // of known
	known []*store.Version // in order
	at    int              // the next one of known
	more  bool             // there may be others after known
	seen  store.Revision   // all up to here were known before
}

func (b *baseByRevision) rewind() {
	b.at = 0
	if b.seen != (store.Revision{}) {
		b.known, b.more, b.seen = b.known[:0], true, store.Revision{}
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
	end := store.Revision{Main: math.MaxInt64} // what comes from here on is for another time
	keys := b.view.Base()
	for v := keys.Next(); v != nil; v = keys.Next() {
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

type Cursor struct {
	view *View
	base baseByRevision
	pos  int64
	// ahead are the changes before pos that were looked up, and not visited yet. They lie in room.
	ahead []*store.Version
	room  [store.TouchedMost]*store.Version
}

func (v *View) Cursor() Cursor {
	return Cursor{view: v, base: baseByRevision{view: v, room: storedRoom, more: true}, pos: v.log.Begin()}
}

func (c *Cursor) Rewind() {
	c.base.rewind()
	c.pos, c.ahead = c.view.log.Begin(), nil
}

func (c *Cursor) Next() *store.Version {
	if v := c.base.next(); v != nil {
		return v
	}
	return c.nextChange()
}
