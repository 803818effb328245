package mvcc

import (
	"cmp"
	"slices"

	"github.com/detcd/detcd/statemachine/store"
)

// Cursor visits all readable versions and tombstones of a view in revision order: first the base
// (see BaseIterator), then the event log. It takes 16 bytes for each version of the base.
type Cursor struct {
	view *View
	// base is nil until the first call of Next. basePos is the next element.
	base    []sortedVersion
	basePos int
	pos     int64 // in the event log
	// prefetched are the events before pos that are not returned yet. buf backs the slice.
	prefetched []*store.Version
	buf        [store.MaxPrefetched]*store.Version
}

// Cursor returns a cursor at the oldest version.
func (v *View) Cursor() Cursor { return Cursor{view: v, pos: v.log.Begin()} }

// Next returns the next version, or nil after the last one.
func (c *Cursor) Next() *store.Version {
	v := c.view
	if c.base == nil {
		c.base = v.sortedAt(v.compacted, v.compacted-1)
	}
	if c.basePos == len(c.base) {
		return c.nextEvent()
	}
	c.basePos++
	return v.store.At(c.base[c.basePos-1].chain, v.compacted)
}

// Rewind returns to the oldest version. This is cheaper than a new cursor.
func (c *Cursor) Rewind() {
	c.basePos = 0
	c.pos = c.view.log.Begin()
	c.prefetched = nil
}

func (c *Cursor) nextEvent() *store.Version {
	if len(c.prefetched) == 0 {
		c.prefetched = c.buf[:min(store.MaxPrefetched, c.view.log.End()-c.pos)]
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

// sortedVersion stands for a version during a sort. Reading the revision from the version would
// cost a cache miss per comparison, and the garbage collector would scan a list of pointers.
type sortedVersion struct {
	main  int64
	sub   int32
	chain uint32
}

// sortedAt lists the versions up to revision last that a read at rev sees, in revision order.
// Store.At with rev returns each of them. The list is never nil.
func (rd *Reader) sortedAt(rev, last int64) []sortedVersion {
	if last < 1 {
		return []sortedVersion{}
	}
	sorted := make([]sortedVersion, 0, rd.live.Len()+rd.dead.Len())
	var chains [store.MaxSearched]uint32
	var newest [store.MaxSearched]*store.Version
	for _, set := range [...]KeySet{Live, Deleted} {
		it := rd.tree(set).From(nil)
		for n := it.NextBatch(chains[:]); n > 0; n = it.NextBatch(chains[:]) {
			rd.store.NewestOf(chains[:n], &newest)
			for i := range n {
				if !rd.pacer.spend(visitBytes) {
					return sorted
				}
				if v, _ := rd.store.Seen(newest[i], rev); v != nil && v.Main() <= last {
					sorted = append(sorted, sortedVersion{v.Main(), v.Sub(), chains[i]})
				}
			}
		}
	}
	slices.SortFunc(sorted, func(a, b sortedVersion) int {
		if !rd.pacer.spend(visitBytes) {
			return 0
		}
		return cmp.Or(cmp.Compare(a.main, b.main), cmp.Compare(a.sub, b.sub))
	})
	return sorted
}
