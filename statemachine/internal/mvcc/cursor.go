package mvcc

import (
	"math"

	"github.com/detcd/detcd/statemachine/store"
)

// baseBufferLen is the number of base versions that a Cursor buffers: 32 MiB of pointers. A larger
// base takes one scan of all keys for each half of that number.
const baseBufferLen = 4 << 20

// Cursor visits all readable versions and tombstones of a view in revision order: first the base
// (see BaseIterator), then the event log. Its memory is bounded, whatever the number of keys.
type Cursor struct {
	view *View
	base sortedBase
	pos  int64 // in the event log
	// prefetched are the events before pos that are not returned yet. buf backs the slice.
	prefetched []*store.Version
	buf        [store.TouchedMost]*store.Version
}

// Cursor returns a cursor at the oldest version.
func (v *View) Cursor() Cursor {
	base := sortedBase{view: v, capacity: baseBufferLen, more: true}
	return Cursor{view: v, base: base, pos: v.log.Begin()}
}

// Next returns the next version, or nil after the last one.
func (c *Cursor) Next() *store.Version {
	v := c.base.next()
	if v == nil {
		v = c.nextEvent()
	}
	return v
}

// Rewind returns to the oldest version. This may be cheaper than a new cursor.
func (c *Cursor) Rewind() {
	c.base.rewind()
	c.pos = c.view.log.Begin()
	c.prefetched = nil
}

func (c *Cursor) nextEvent() *store.Version {
	if len(c.prefetched) == 0 {
		c.prefetched = c.buf[:min(store.TouchedMost, c.view.log.End()-c.pos)]
		for i := range c.prefetched {
			c.prefetched[i] = c.view.log.At(c.pos + int64(i))
		}
		store.Touch(c.prefetched)
		c.pos += int64(len(c.prefetched))
		if len(c.prefetched) == 0 {
			return nil
		}
	}
	v := c.prefetched[0]
	c.prefetched = c.prefetched[1:]
	return v
}

// sortedBase visits the base in revision order. The trees are in key order, so it scans all keys,
// buffers the oldest versions that it has not returned yet, and repeats.
type sortedBase struct {
	view     *View
	capacity int              // the maximum length of buf
	buf      []*store.Version // in revision order
	pos      int              // in buf
	more     bool             // there may be versions after buf
	done     store.Revision   // versions up to this revision were in earlier buffers
}

func (b *sortedBase) rewind() {
	b.pos = 0
	if b.done != (store.Revision{}) {
		b.buf = b.buf[:0]
		b.more = true
		b.done = store.Revision{}
	}
}

// next returns the next version, or nil after the last one.
func (b *sortedBase) next() *store.Version {
	if b.pos == len(b.buf) && b.more {
		if b.pos > 0 {
			b.done = b.buf[b.pos-1].Revision()
		}
		b.refill()
	}
	if b.pos == len(b.buf) {
		return nil
	}
	b.pos++
	return b.buf[b.pos-1]
}

// refill buffers the oldest versions after b.done, as many as fit.
func (b *sortedBase) refill() {
	b.buf = b.buf[:0]
	b.pos = 0
	b.more = false
	if b.view.compacted <= 1 {
		return // no write precedes revision 1
	}
	end := store.Revision{Main: math.MaxInt64} // versions from end on are left to a later refill
	it := b.view.Base()
	for v := it.Next(); v != nil; v = it.Next() {
		switch at := v.Revision(); {
		case at.Compare(b.done) <= 0:
			continue
		case at.Compare(end) >= 0:
			b.more = true
			continue
		}
		b.buf = append(b.buf, v)
		if len(b.buf) == b.capacity {
			sortByRevision(b.buf)
			end = b.buf[b.capacity/2].Revision()
			b.buf = b.buf[:b.capacity/2]
			b.more = true
		}
	}
	sortByRevision(b.buf)
}
