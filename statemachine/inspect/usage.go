package inspect

import (
	"bytes"

	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// UsageQuery is the request of UsageCache.Usage.
type UsageQuery struct {
	Prefix []byte
	// Separator separates the path components of a key.
	Separator []byte
	// Parts and Largest limit the lengths of Usage.Parts and Usage.Largest.
	Parts, Largest int
	// Since is the revision after which a write counts as recent.
	Since int64
}

// Usage is the storage used by the permitted keys under a prefix. Sizes are in bytes, as the quota
// counts them. They exclude versions that a compaction has hidden, even if these are still in
// memory.
type Usage struct {
	Total Amount
	// Parts groups the keys by their next path component after the prefix, including the separator.
	// The largest part is first.
	Parts      []UsagePart
	PartsInAll int64
	Largest    []KeySize
}

// UsagePart is the size of all keys with a prefix, or of a single key. For a single key, Prefix
// does not end with the separator, or equals UsageQuery.Prefix.
type UsagePart struct {
	Prefix []byte
	Amount
}

// KeySize is the size of a live key, including its older versions.
type KeySize struct {
	Key   []byte
	Bytes int64
}

// Amount is the size of a set of keys.
type Amount struct {
	Keys int64
	// Live is the size of the current versions. History is that of older versions and deleted keys.
	Live, History int64
	// Recent is the number of versions written after UsageQuery.Since.
	Recent int64
}

func (a *Amount) total() int64 { return a.Live + a.History }

func (a *Amount) add(b *Amount) {
	a.Keys += b.Keys
	a.Live += b.Live
	a.History += b.History
	a.Recent += b.Recent
}

// Usage sums all versions of the permitted keys under a prefix. It returns false if proceed
// cancelled it.
func (c *UsageCache) Usage(
	v *mvcc.View, permitted Filter, q *UsageQuery, proceed ContinueFunc,
) (Usage, bool) {
	s := usageScan{progress: progress{proceed: proceed}, cache: c, view: v, query: q}
	s.parts.limit = q.Parts
	s.largest.limit = q.Largest
	s.ahead = s.cachedSegments()
	s.behind = make([]segment, 0, len(s.ahead))
	for _, r := range permitted(prefixRange(q.Prefix)) {
		s.addRange(r)
	}
	if !s.cancelled {
		c.sums.Store(&segmentSums{
			rev:       v.Revision(),
			compacted: v.CompactRevision(),
			since:     q.Since,
			segments:  append(s.behind, s.ahead...),
		})
	}
	s.finishPart()
	s.result.Parts = s.parts.list()
	s.result.Largest = s.largest.list()
	return s.result, !s.cancelled
}

// CountUsage computes Usage.Total of all keys without a cache, for the simulator's checks.
func CountUsage(v *mvcc.View, since int64) Amount {
	s := usageScan{view: v, query: &UsageQuery{Since: since}}
	return s.sumSegment(auth.Range{}).Amount
}

// usageScan is one usage query in progress. It visits keys in order, so it sums one part at a time.
type usageScan struct {
	progress
	cache   *UsageCache
	view    *mvcc.View
	query   *UsageQuery
	result  Usage
	parts   topN[UsagePart]
	largest topN[KeySize]
	part    UsagePart // the current part
	leaf    bool      // the current part is a single key, not a prefix
	// behind and ahead are the cached segments before and after the scan's position.
	behind, ahead []segment
	// superseded holds the versions for which the event log had a newer one. It is never iterated.
	superseded map[store.Revision]bool
}

// addRange adds the keys of a range, from cached segments where possible. Ranges must be added in
// key order.
func (s *usageScan) addRange(r auth.Range) {
	for !s.cancelled {
		for len(s.ahead) > 0 && s.ahead[0].End <= r.Start {
			s.behind = append(s.behind, s.ahead[0])
			s.ahead = s.ahead[1:]
		}
		var end string
		if len(s.ahead) > 0 && s.ahead[0].Start <= r.Start {
			end = s.addCached(r, &s.ahead[0])
		} else {
			end = s.addUncached(r)
		}
		if end == r.End {
			return
		}
		r.Start = end
	}
}

// addCached adds the beginning of r, which is within seg. It returns the end of the added range.
func (s *usageScan) addCached(r auth.Range, seg *segment) string {
	r.End = minEnd(r.End, seg.End)
	if r == seg.Range {
		added := s.addSegment(seg)
		if added {
			return r.End
		}
		if seg.loose {
			*seg = s.sumSegment(r) // tighten the bounds, so that the next query may skip the keys
		}
	}
	s.addKeys(r)
	return r.End
}

// addUncached adds the beginning of r, and caches its sum. It returns the end of the added range.
func (s *usageScan) addUncached(r auth.Range) string {
	if len(s.ahead) > 0 {
		r.End = minEnd(r.End, s.ahead[0].Start)
	}
	size := segmentKeys(s.view)
	for _, set := range []mvcc.KeySet{mvcc.Live, mvcc.Deleted} {
		if key, ok := s.view.NthKey(set, []byte(r.Start), size); ok {
			r.End = minEnd(r.End, string(key))
		}
	}
	if r.End == "" {
		s.addKeys(r)
		return r.End
	}
	visited := s.visited
	seg := s.sumSegment(r)
	// Small segments are not cached, so the number of segments never grows much.
	if s.visited-visited > int64(size/4) {
		s.behind = append(s.behind, seg)
	}
	return s.addCached(r, &seg)
}

// addSegment adds a segment without visiting its keys. It returns false if the result may have to
// name one of them, or if they belong to several parts that are not single keys.
func (s *usageScan) addSegment(seg *segment) bool {
	s.visit()
	switch {
	case seg.Amount == Amount{}:
		return true
	case seg.maxLive > s.largest.threshold:
		return false
	}
	s.enterPart([]byte(seg.Start))
	inOnePart := !s.leaf && bytes.HasPrefix([]byte(seg.End), s.part.Prefix)
	switch {
	case inOnePart:
		s.part.add(&seg.Amount)
	case s.onlyLeaves(seg) && max(seg.maxLive, seg.maxDeleted) <= s.parts.threshold:
		s.finishPart()
		s.result.Total.add(&seg.Amount)
		s.result.PartsInAll += seg.Keys + seg.deleted
	default:
		return false
	}
	return true
}

// onlyLeaves reports whether each key of a segment is a part of its own.
func (s *usageScan) onlyLeaves(seg *segment) bool {
	return string(s.query.Separator) == string(defaultSeparator) && seg.depth <= len(s.query.Prefix)
}

// addKeys adds a range by visiting all its keys.
func (s *usageScan) addKeys(r auth.Range) {
	var live, dead mvcc.KeyScanner
	live.Start(&s.view.Reader, mvcc.Live, r, true)
	dead.Start(&s.view.Reader, mvcc.Deleted, r, true)
	for !s.cancelled {
		keys := mvcc.FirstOf(&live, &dead)
		if keys == nil {
			return
		}
		key := keys.Key()
		s.enterPart(key)
		a := s.amountOf(keys.Next())
		s.part.add(&a)
		if a.Keys > 0 {
			s.largest.add(KeySize{Key: key, Bytes: a.total()}, a.total())
		}
	}
}

// inPart reports whether a key belongs to the current part.
func (s *usageScan) inPart(key []byte) bool {
	if s.leaf {
		return bytes.Equal(key, s.part.Prefix)
	}
	return s.part.Prefix != nil && bytes.HasPrefix(key, s.part.Prefix)
}

// enterPart makes the part of a key the current one.
func (s *usageScan) enterPart(key []byte) {
	if s.inPart(key) {
		return
	}
	s.finishPart()
	start := len(s.query.Prefix)
	i := bytes.Index(key[start:], s.query.Separator)
	s.leaf = i < 0
	if !s.leaf {
		key = key[:start+i+len(s.query.Separator)]
	}
	s.part = UsagePart{Prefix: key}
}

// finishPart adds the current part to the result.
func (s *usageScan) finishPart() {
	if s.part.Amount == (Amount{}) { // no part yet, or only deleted keys that are unreadable
		return
	}
	s.result.Total.add(&s.part.Amount)
	s.result.PartsInAll++
	s.parts.add(s.part, s.part.total())
	s.part.Amount = Amount{}
}

// amountOf returns the size of a key. It is zero for a deleted key without any readable version.
func (s *usageScan) amountOf(newest *store.Version) (a Amount) {
	s.visit()
	v, rev, tombstone := s.view.Visible(newest)
	switch {
	case !tombstone:
		a.Keys = 1
		a.Live = mvcc.VersionBytes(v) + mvcc.KeyOverhead
	case rev > s.view.CompactRevision():
		a.History = mvcc.VersionBytes(v) + mvcc.KeyOverhead
	default:
		return a
	}
	for !s.cancelled {
		if rev > s.query.Since {
			a.Recent++
		}
		v = s.prevReadable(v, rev)
		if v == nil {
			break
		}
		s.visit()
		rev = v.Main()
		a.History += mvcc.VersionBytes(v)
	}
	return a
}

// prevReadable returns the readable version before v, or nil. rev is v's main revision.
func (s *usageScan) prevReadable(v *store.Version, rev int64) *store.Version {
	if rev <= s.view.CompactRevision() {
		return nil
	}
	prev := s.view.Prev(v)
	if prev != nil {
		if rev, tombstone := prev.ModRevision(); rev <= s.view.CompactRevision() && tombstone {
			return nil
		}
	}
	return prev
}

// minEnd returns the lower of two range ends. An empty first argument means no bound.
func minEnd(end, other string) string {
	if end == "" {
		return other
	}
	return min(end, other)
}
