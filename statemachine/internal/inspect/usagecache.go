package inspect

import (
	"bytes"
	"slices"
	"sort"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/internal/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// A question about sizes leaves the sums of stretches of keys behind. The next one brings them up
// to date by the event log, and looks only at keys that may be among the largest. Writes do nothing
// for that.

// usageSums are the sums that were left last. They never change; any reader may replace them.
type usageSums struct {
	rev, compacted, since int64
	stretches             []stretch // in order, and apart
}

// stretch is the sum of a range of keys.
type stretch struct {
	auth.Range
	Amount
	deleted int64 // how many of its keys are deleted, and can still be read
	// No key that exists takes more than largest, and no deleted one more than largestDeleted.
	// Unless loose is set, one takes as much.
	largest, largestDeleted int64
	loose                   bool
	// depth is the length from which on no key has a usualSeparator.
	depth int
}

// usualSeparator is the one for which the sums know where keys have it.
const usualSeparator = '/'

// fits widens the bounds of the stretch, so that they hold for a key of that size.
func (st *stretch) fits(key []byte, size int64, deleted bool) {
	if deleted {
		st.largestDeleted = max(st.largestDeleted, size)
	} else {
		st.largest = max(st.largest, size)
	}
	if st.depth < len(key) && bytes.IndexByte(key[st.depth:], usualSeparator) >= 0 {
		st.depth = bytes.LastIndexByte(key, usualSeparator) + 1
	}
}

// stretchKeys is how many keys a new stretch has. A million keys make some thousand stretches.
func stretchKeys(v *mvcc.View) int { return 2 + (v.Len(mvcc.Live)+v.Len(mvcc.Deleted))/4096 }

// sumOf looks at all keys of a range.
func (s *usageSearch) sumOf(r auth.Range) stretch {
	sum := stretch{Range: r}
	for _, t := range []mvcc.KeySet{mvcc.Live, mvcc.Deleted} {
		var keys mvcc.KeyScanner
		for keys.Start(&s.view.Reader, t, r, true); keys.Key() != nil && !s.ended; {
			for _, v := range keys.Batch() {
				if t == mvcc.Live && v.Alone() {
					s.addAlone(&sum, v)
				} else if a := s.amountOf(v); a != (Amount{}) {
					sum.add(&a)
					sum.deleted += 1 - a.Keys
					sum.fits(v.Key(), a.bytes(), a.Keys == 0)
				}
			}
			keys.Fetch()
		}
	}
	return sum
}

// addAlone adds a key that exists and has one version, as most keys do.
func (s *usageSearch) addAlone(sum *stretch, v *store.Version) {
	s.look()
	size := int64(len(v.KV())) + mvcc.VersionOverhead + mvcc.KeyOverhead
	sum.Keys++
	sum.Live += size
	if since := s.query.Since; since < s.view.Revision() && v.Main() > since {
		sum.Recent++
	}
	sum.fits(v.Key(), size, false)
}

// usageLag is how many keys and versions a question may have to look at before its sums count as
// outdated. That takes some milliseconds.
const usageLag = 32 << 10

// UsageOutdated says whether the next Usage with that UsageQuery.Since would take long. A member
// then asks by itself, so that nobody else has to wait.
func (c *UsageCache) Outdated(v *mvcc.View, since int64) bool {
	if int64(v.Len(mvcc.Live)+v.Len(mvcc.Deleted))+v.EventCount() <= usageLag {
		return false
	}
	old := c.sums.Load()
	if old == nil || old.compacted != v.CompactRevision() || old.since != since && old.since < v.CompactRevision() {
		return true
	}
	return eventsBetween(v, old.rev, v.Revision()).len()+eventsBetween(v, old.since, since).len() > usageLag
}

// events are positions in the event log.
type events struct{ from, to int64 }

func (e events) len() int64 { return e.to - e.from }

// eventsBetween are those after the lesser of two revisions, up to the greater one.
func eventsBetween(v *mvcc.View, a, b int64) events {
	a, b = min(a, v.Revision()), min(b, v.Revision())
	return events{v.LogFind(min(a, b) + 1), v.LogFind(max(a, b) + 1)}
}

// validSums returns the sums that were left, as they are for this view and this query. It leaves
// out those that it can't bring up to date.
func (s *usageSearch) validSums() []stretch {
	v, since, old := s.view, s.query.Since, s.cache.sums.Load()
	if old == nil || old.rev > v.Revision() || old.compacted > v.CompactRevision() || old.rev < v.CompactRevision() {
		return nil
	}
	// With more events than this, it is quicker to look at all keys.
	most := (int64(v.Len(mvcc.Live)) + v.EventCount()) / 4
	written := eventsBetween(v, old.rev, v.Revision())
	if written.len() > most {
		return nil
	}
	aged := eventsBetween(v, min(old.since, old.rev), min(since, old.rev))
	told := old.since == since || aged.len() <= most && min(old.since, since) >= v.CompactRevision()
	sums := slices.DeleteFunc(slices.Clone(old.stretches), func(one stretch) bool {
		compacted := v.CompactRevision() != old.compacted && one.History != 0
		return compacted || !told && (since < old.since || one.Recent != 0)
	})
	if told {
		s.eachEvent(sums, aged, func(st *stretch, _ *store.Version) {
			if since > old.since {
				st.Recent--
			} else {
				st.Recent++
			}
		})
	}
	s.replaced = make(map[store.Revision]bool)
	s.eachEvent(sums, written, s.addEvent)
	long := 4 * int64(stretchKeys(v)) // such a one is summed up again, in parts
	return slices.DeleteFunc(sums, func(one stretch) bool { return one.Keys+one.deleted > long })
}

// eachEvent calls f with those of the events whose key lies in one of the stretches, newest first.
func (s *usageSearch) eachEvent(sums []stretch, e events, f func(*stretch, *store.Version)) {
	for pos := e.to - 1; pos >= e.from && !s.ended; pos-- {
		s.look()
		v := s.view.LogAt(pos)
		key := v.Key()
		at := sort.Search(len(sums), func(i int) bool { return sums[i].End > string(key) })
		if at < len(sums) && sums[at].Start <= string(key) {
			f(&sums[at], v)
		}
	}
}

// addEvent changes a sum by a new version: what was the key's newest one is history now.
func (s *usageSearch) addEvent(st *stretch, v *store.Version) {
	main, deletion := v.Made()
	was := s.older(v, main)
	if was != nil && was.Deleted() {
		st.deleted--
		st.History -= mvcc.KeyOverhead
	} else if was != nil {
		st.Keys--
		st.Live -= mvcc.VersionBytes(was) + mvcc.KeyOverhead
		st.History += mvcc.VersionBytes(was)
	}
	if deletion {
		st.deleted++
		st.History += mvcc.VersionBytes(v) + mvcc.KeyOverhead
	} else {
		st.Keys++
		st.Live += mvcc.VersionBytes(v) + mvcc.KeyOverhead
	}
	if main > s.query.Since {
		st.Recent++
	}
	st.loose = st.loose || deletion || was != nil && was.Deleted()
	if was != nil {
		s.replaced[was.Revision()] = true
	}
	if !s.replaced[v.Revision()] {
		a := s.amountOf(v)
		st.fits(v.Key(), a.bytes(), deletion)
	}
}

// addRange adds the keys of a range, by their sums where it can. Ranges must come in order.
func (s *usageSearch) addRange(r auth.Range) {
	for !s.ended {
		for len(s.ahead) > 0 && s.ahead[0].End <= r.Start {
			s.passed, s.ahead = append(s.passed, s.ahead[0]), s.ahead[1:]
		}
		var end string
		if len(s.ahead) > 0 && s.ahead[0].Start <= r.Start {
			end = s.addKnown(r, &s.ahead[0])
		} else {
			end = s.addUnknown(r)
		}
		if r.Start = end; end == r.End {
			return
		}
	}
}

// addKnown adds the beginning of a range, which lies in a stretch. It returns where that ends.
func (s *usageSearch) addKnown(r auth.Range, known *stretch) string {
	if r.End = earlier(r.End, known.End); r == known.Range {
		if s.addSum(known) {
			return r.End
		}
		if known.loose {
			*known = s.sumOf(r) // so that the next question may do without its keys
		}
	}
	s.scan(r)
	return r.End
}

// addUnknown adds the beginning of a range, and keeps its sum. It returns where that ends.
func (s *usageSearch) addUnknown(r auth.Range) string {
	if len(s.ahead) > 0 {
		r.End = earlier(r.End, s.ahead[0].Start)
	}
	keys, size := s.view, stretchKeys(s.view)
	for _, t := range []mvcc.KeySet{mvcc.Live, mvcc.Deleted} {
		if key, there := keys.NthKey(t, []byte(r.Start), size); there {
			r.End = earlier(r.End, string(key))
		}
	}
	if r.End == "" {
		s.scan(r)
		return r.End
	}
	looked := s.looked
	sum := s.sumOf(r)
	if s.looked-looked > int64(size/4) { // so there are never many more than at first
		s.passed = append(s.passed, sum)
	}
	return s.addKnown(r, &sum)
}

// addSum adds a stretch without a look at its keys. It is false where the answer may name one of
// them, or where they belong to several parts that are no single keys.
func (s *usageSearch) addSum(st *stretch) bool {
	s.look()
	switch {
	case st.Amount == Amount{}:
	case st.largest > s.largest.least:
		return false
	case s.inOnePart(st.Range):
		s.part.add(&st.Amount)
	case s.allSingle(st) && max(st.largest, st.largestDeleted) <= s.parts.least:
		s.endPart()
		s.answer.Total.add(&st.Amount)
		s.answer.PartsInAll += st.Keys + st.deleted
	default:
		return false
	}
	return true
}

// inOnePart says whether all keys of a range belong to one part, and makes that the part under way.
func (s *usageSearch) inOnePart(r auth.Range) bool {
	s.enter([]byte(r.Start))
	return !s.single && bytes.HasPrefix([]byte(r.End), s.part.Prefix)
}

// allSingle says that each key of a stretch is a part of its own.
func (s *usageSearch) allSingle(st *stretch) bool {
	return string(s.query.Separator) == string(usualSeparator) && st.depth <= len(s.query.Prefix)
}

// earlier is the lesser of two ends of ranges; the first may be empty, for none.
func earlier(end, other string) string {
	if end == "" {
		return other
	}
	return min(end, other)
}

type UsageCache struct{ sums atomic.Pointer[usageSums] }
