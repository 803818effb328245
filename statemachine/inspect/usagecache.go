package inspect

import (
	"bytes"
	"slices"
	"sort"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

const (
	// defaultSeparator is the separator whose positions the segments track.
	defaultSeparator = '/'
)

// maxUsageLag is the number of keys and versions that a query may have to visit before the
// cache counts as outdated. Visiting that many takes a few milliseconds.
var maxUsageLag = mark.NewThreshold("inspect.maxUsageLag", 1, 32<<10)

// UsageCache holds the sums of key segments that the last usage query computed. The first query
// visits all versions. A later query updates the sums from the event log, and visits only the keys
// that may be among the largest. Maintaining the sums on each write would instead slow down puts.
//
// One cache serves all views of a keyspace. It is safe for concurrent use, and the zero value is
// ready for use.
type UsageCache struct {
	sums atomic.Pointer[segmentSums]
}

// segmentSums is the immutable content of a cache. Any query may replace it.
type segmentSums struct {
	rev, compacted, since int64
	segments              []segment // sorted and disjoint
}

// segment is the sum of a range of keys.
type segment struct {
	auth.Range
	Amount
	deleted int64 // the number of deleted keys that are readable
	// maxLive and maxDeleted are upper bounds of the size of a live and of a deleted key. They are
	// tight unless loose is set.
	maxLive, maxDeleted int64
	loose               bool
	// depth is the offset from which on no key contains defaultSeparator.
	depth int
}

// Outdated reports whether the next Usage with this UsageQuery.Since would be slow.
func (c *UsageCache) Outdated(v *mvcc.View, since int64) bool {
	if int64(v.Len(mvcc.Live)+v.Len(mvcc.Deleted))+v.EventCount() <= int64(maxUsageLag.Get()) {
		return false
	}
	old := c.sums.Load()
	compacted := v.CompactRevision()
	if old == nil || old.compacted != compacted || old.since != since && old.since < compacted {
		return true
	}
	written := eventsBetween(v, old.rev, v.Revision())
	return written.len()+eventsBetween(v, old.since, since).len() > int64(maxUsageLag.Get())
}

// include widens the segment's bounds, so that they hold for a key of the given size.
func (seg *segment) include(key []byte, size int64, deleted bool) {
	if deleted {
		seg.maxDeleted = max(seg.maxDeleted, size)
	} else {
		seg.maxLive = max(seg.maxLive, size)
	}
	if seg.depth < len(key) && bytes.IndexByte(key[seg.depth:], defaultSeparator) >= 0 {
		seg.depth = bytes.LastIndexByte(key, defaultSeparator) + 1
	}
}

// segmentKeys returns the number of keys in a new segment. A million keys make a few thousand
// segments.
func segmentKeys(v *mvcc.View) int { return 2 + (v.Len(mvcc.Live)+v.Len(mvcc.Deleted))/4096 }

// sumSegment computes a segment by visiting all keys of a range.
func (s *usageScan) sumSegment(r auth.Range) segment {
	seg := segment{Range: r}
	for _, set := range []mvcc.KeySet{mvcc.Live, mvcc.Deleted} {
		var keys mvcc.KeyScanner
		keys.Start(&s.view.Reader, set, r, true)
		for keys.Key() != nil && !s.cancelled {
			for _, v := range keys.Batch() {
				if set == mvcc.Live && v.IsOnlyInline() {
					s.sumSingleVersion(&seg, v)
					continue
				}
				a := s.amountOf(v)
				if a != (Amount{}) {
					seg.add(&a)
					seg.deleted += 1 - a.Keys
					seg.include(v.Key(), a.total(), a.Keys == 0)
				}
			}
			keys.Fetch()
		}
	}
	return seg
}

// sumSingleVersion is the fast path for a live key with one version, which is the common case.
func (s *usageScan) sumSingleVersion(seg *segment, v *store.Version) {
	s.visit()
	size := int64(len(v.KV())) + mvcc.VersionOverhead + mvcc.KeyOverhead
	seg.Keys++
	seg.Live += size
	if since := s.query.Since; since < s.view.Revision() && v.Main() > since {
		seg.Recent++
	}
	seg.include(v.Key(), size, false)
}

// cachedSegments returns the cached segments, updated for this view and query. It drops the
// segments that it cannot update.
func (s *usageScan) cachedSegments() []segment {
	v := s.view
	since := s.query.Since
	compacted := v.CompactRevision()
	old := s.cache.sums.Load()
	if old == nil || old.rev > v.Revision() || old.compacted > compacted || old.rev < compacted {
		return nil
	}
	// With more events than this, visiting all keys is faster.
	maxEvents := (int64(v.Len(mvcc.Live)) + v.EventCount()) / 4
	written := eventsBetween(v, old.rev, v.Revision())
	if written.len() > maxEvents {
		return nil
	}
	// These events became recent, or ceased to be, because Since has moved.
	shifted := eventsBetween(v, min(old.since, old.rev), min(since, old.rev))
	canShift := old.since == since ||
		shifted.len() <= maxEvents && min(old.since, since) >= compacted
	segments := slices.DeleteFunc(slices.Clone(old.segments), func(seg segment) bool {
		lostHistory := compacted != old.compacted && seg.History != 0
		return lostHistory || !canShift && (since < old.since || seg.Recent != 0)
	})
	if canShift {
		s.visitEvents(segments, shifted, func(seg *segment, _ *store.Version) {
			if since > old.since {
				seg.Recent--
			} else {
				seg.Recent++
			}
		})
	}
	s.superseded = make(map[store.Revision]bool)
	s.visitEvents(segments, written, s.applyEvent)
	// Drop oversized segments. The scan sums their keys again, as several segments.
	maxKeys := 4 * int64(segmentKeys(v))
	return slices.DeleteFunc(segments, func(seg segment) bool {
		return seg.Keys+seg.deleted > maxKeys
	})
}

// visitEvents calls f, newest first, with each event whose key is in one of the segments.
func (s *usageScan) visitEvents(segments []segment, r logRange, f func(*segment, *store.Version)) {
	for pos := r.end - 1; pos >= r.begin && !s.cancelled; pos-- {
		s.visit()
		v := s.view.LogAt(pos)
		key := v.Key()
		i := sort.Search(len(segments), func(i int) bool { return segments[i].End > string(key) })
		if i < len(segments) && segments[i].Start <= string(key) {
			f(&segments[i], v)
		}
	}
}

// applyEvent updates a segment for a new version. The key's previous version becomes history.
func (s *usageScan) applyEvent(seg *segment, v *store.Version) {
	rev, tombstone := v.ModRevision()
	prev := s.prevReadable(v, rev)
	if prev != nil && prev.Deleted() {
		seg.deleted--
		seg.History -= mvcc.KeyOverhead
	} else if prev != nil {
		seg.Keys--
		seg.Live -= mvcc.VersionBytes(prev) + mvcc.KeyOverhead
		seg.History += mvcc.VersionBytes(prev)
	}
	if tombstone {
		seg.deleted++
		seg.History += mvcc.VersionBytes(v) + mvcc.KeyOverhead
	} else {
		seg.Keys++
		seg.Live += mvcc.VersionBytes(v) + mvcc.KeyOverhead
	}
	if rev > s.query.Since {
		seg.Recent++
	}
	seg.loose = seg.loose || tombstone || prev != nil && prev.Deleted()
	if prev != nil {
		s.superseded[prev.Revision()] = true
	}
	if !s.superseded[v.Revision()] {
		a := s.amountOf(v)
		seg.include(v.Key(), a.total(), tombstone)
	}
}

// logRange is the range [begin, end) of positions in the event log.
type logRange struct{ begin, end int64 }

func (r logRange) len() int64 { return r.end - r.begin }

// eventsBetween returns the events after the lower of two revisions, up to the higher one.
func eventsBetween(v *mvcc.View, a, b int64) logRange {
	a = min(a, v.Revision())
	b = min(b, v.Revision())
	return logRange{begin: v.LogFind(min(a, b) + 1), end: v.LogFind(max(a, b) + 1)}
}
