package mvcc

import "slices"

// Gap is a range of revisions that a restored or recovered cluster has skipped, because the lost
// cluster may have used them. Both bounds are outside it, and have the same keys.
type Gap struct {
	Last int64 // the revision of the restored data
	Next int64 // the first revision of the new cluster
}

// Gaps lists the gaps that end after the compact revision, in order. It is never modified in place.
type Gaps []Gap

// Containing returns the gap that a revision is in.
func (gs Gaps) Containing(rev int64) (Gap, bool) {
	for _, g := range gs {
		if g.Last < rev && rev < g.Next {
			return g, true
		}
	}
	return Gap{}, false
}

// End returns the first revision after the last gap, or 0.
func (gs Gaps) End() int64 {
	if len(gs) == 0 {
		return 0
	}
	return gs[len(gs)-1].Next
}

// After returns the gaps that end after a revision.
func (gs Gaps) After(rev int64) Gaps {
	for i, g := range gs {
		if g.Next > rev {
			return gs[i:]
		}
	}
	return nil
}

// Valid reports whether the gaps are in order, and end at or before a revision.
func (gs Gaps) Valid(rev int64) bool {
	for _, g := range slices.Backward(gs) {
		if g.Last < 1 || g.Last >= g.Next || g.Next > rev {
			return false
		}
		rev = g.Last
	}
	return true
}

// Rewind returns the revision that precedes rev by n writes. A gap counts as one.
func (gs Gaps) Rewind(rev, n int64) int64 {
	for _, g := range slices.Backward(gs) {
		if rev-n < g.Next {
			n += g.Next - g.Last - 1
		}
	}
	return rev - n
}

// Gaps returns the revisions that were skipped.
func (ks *Keyspace) Gaps() Gaps { return ks.gaps }

// SkipTo advances to a later revision, and makes those in between unreadable. It compacts nothing.
func (ks *Keyspace) SkipTo(rev int64) {
	ks.gaps = append(slices.Clip(ks.gaps), Gap{Last: ks.rev, Next: rev})
	ks.AdvanceTo(rev)
}

// Gaps returns the revisions that were skipped.
func (rd *Reader) Gaps() Gaps { return rd.gaps }

// skipped reports whether a revision is in a gap.
func (rd *Reader) skipped(rev int64) bool {
	_, found := rd.gaps.Containing(rev)
	return found
}
