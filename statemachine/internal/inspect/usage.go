package inspect

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/internal/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// UsageQuery asks what takes space below a prefix.
type UsageQuery struct {
	Prefix []byte
	// Separator stands between the parts of a key.
	Separator []byte
	// Parts and Largest are how many of each the answer has at most.
	Parts, Largest int
	// Since is the revision after which writes are recent.
	Since int64
}

// Usage is the answer: what the keys take that the caller may read. Bytes are those of View.Sizes. What
// a compaction has made unreadable is in none, however much of it is still in memory.
type Usage struct {
	Total Amount
	// Parts are by what stands after the prefix, up to the separator and with it. The largest are first.
	Parts      []UsagePart
	PartsInAll int64
	Largest    []KeySize
}

// Amount is what keys take.
type Amount struct {
	Keys int64
	// Live is of the newest versions, History of older ones and of deleted keys.
	Live, History int64
	// Recent is how many of the versions are of after UsageQuery.Since.
	Recent int64
}

func (a *Amount) bytes() int64 { return a.Live + a.History }

func (a *Amount) add(b *Amount) {
	a.Keys += b.Keys
	a.Live += b.Live
	a.History += b.History
	a.Recent += b.Recent
}

// UsagePart is what all keys take that begin so, or a single key: then the prefix does not end with the
// separator, or is the one that was asked for.
type UsagePart struct {
	Prefix []byte
	Amount
}

// KeySize is a key that exists, and what it takes with its older versions.
type KeySize struct {
	Key   []byte
	Bytes int64
}

// Usage adds up all versions below the prefix. It is false where goOn has ended that.
//
// The first question looks at each of them, later ones at what has changed (usagesums.go). Sums
// that each write keeps up to date would cost a put a part of what it takes now.
func (c *UsageCache) Usage(v *mvcc.View, readable Filter, q *UsageQuery, goOn GoOn) (Usage, bool) {
	s := usageSearch{searching: searching{goOn: goOn}, cache: c, view: v, query: q}
	s.parts.most, s.largest.most = q.Parts, q.Largest
	s.ahead = s.validSums()
	s.passed = make([]stretch, 0, len(s.ahead))
	for _, r := range readable(rangeOfPrefix(q.Prefix)) {
		s.addRange(r)
	}
	if !s.ended {
		c.sums.Store(&usageSums{v.Revision(), v.CompactRevision(), q.Since, append(s.passed, s.ahead...)})
	}
	s.endPart()
	s.answer.Parts, s.answer.Largest = s.parts.list(), s.largest.list()
	return s.answer, !s.ended
}

// CountUsage is Usage.Total of all keys, without any sum that was kept. It is for the simulator.
func CountUsage(v *mvcc.View, since int64) Amount {
	s := usageSearch{view: v, query: &UsageQuery{Since: since}}
	return s.sumOf(auth.Range{}).Amount
}

// usageSearch adds up, one part after the other, as the keys have that order.
type usageSearch struct {
	searching
	cache   *UsageCache
	view    *mvcc.View
	query   *UsageQuery
	answer  Usage
	parts   top[UsagePart]
	largest top[KeySize]
	part    UsagePart
	single  bool // the part is a key, and not what begins so
	// passed and ahead are the stretches with a sum, before and after where the search stands.
	passed, ahead []stretch
	// replaced are versions of which a newer one was seen in the event log. Looked up, never ranged.
	replaced map[store.Revision]bool
}

// scan looks at all keys of a range.
func (s *usageSearch) scan(r auth.Range) {
	v := s.view
	var live, dead mvcc.KeyScanner
	live.Start(&v.Reader, mvcc.Live, r, true)
	dead.Start(&v.Reader, mvcc.Deleted, r, true)
	for first := mvcc.FirstOf(&live, &dead); first != nil && !s.ended; first = mvcc.FirstOf(&live, &dead) {
		key := first.Key()
		s.enter(key)
		a := s.amountOf(first.Next())
		if s.part.add(&a); a.Keys > 0 {
			s.largest.add(KeySize{key, a.bytes()}, a.bytes())
		}
	}
}

// holds says whether a key belongs to the part under way.
func (s *usageSearch) holds(key []byte) bool {
	if s.single {
		return bytes.Equal(key, s.part.Prefix)
	}
	return s.part.Prefix != nil && bytes.HasPrefix(key, s.part.Prefix)
}

// enter makes the part of a key the one under way.
func (s *usageSearch) enter(key []byte) {
	if s.holds(key) {
		return
	}
	s.endPart()
	after := len(s.query.Prefix)
	end := bytes.Index(key[after:], s.query.Separator)
	if s.single = end < 0; !s.single {
		key = key[:after+end+len(s.query.Separator)]
	}
	s.part = UsagePart{Prefix: key}
}

func (s *usageSearch) endPart() {
	if s.part.Amount == (Amount{}) { // none yet, or deleted keys that nobody can read any more
		return
	}
	s.answer.Total.add(&s.part.Amount)
	s.answer.PartsInAll++
	s.parts.add(s.part, s.part.bytes())
	s.part.Amount = Amount{}
}

// amountOf is what a key takes. It is zero for a deleted one that nobody can read any more.
func (s *usageSearch) amountOf(newest *store.Version) (a Amount) {
	s.look()
	v, main, deletion := s.view.Visible(newest)
	switch {
	case !deletion:
		a.Keys, a.Live = 1, mvcc.VersionBytes(v)+mvcc.KeyOverhead
	case main > s.view.CompactRevision():
		a.History = mvcc.VersionBytes(v) + mvcc.KeyOverhead
	default:
		return a
	}
	for !s.ended {
		if main > s.query.Since {
			a.Recent++
		}
		if v = s.older(v, main); v == nil {
			break
		}
		s.look()
		main = v.Main()
		a.History += mvcc.VersionBytes(v)
	}
	return a
}

// older returns the version before v, which is of revision main; nil: none can be read.
func (s *usageSearch) older(v *store.Version, main int64) *store.Version {
	if main <= s.view.CompactRevision() {
		return nil
	}
	if v = s.view.Prev(v); v != nil {
		if main, deletion := v.Made(); main <= s.view.CompactRevision() && deletion {
			return nil
		}
	}
	return v
}

// top keeps the largest items; of equal ones those that came first.
type top[T any] struct {
	most  int
	items []sized[T]
	least int64 // what is not larger than this is not among them
}

type sized[T any] struct {
	item T
	size int64
}

func (t *top[T]) add(item T, size int64) {
	if size <= t.least {
		return
	}
	if t.items = append(t.items, sized[T]{item, size}); len(t.items) >= 2*t.most {
		t.cut()
	}
}

func (t *top[T]) cut() {
	slices.SortStableFunc(t.items, func(a, b sized[T]) int { return cmp.Compare(b.size, a.size) })
	if len(t.items) >= t.most {
		t.items = t.items[:t.most]
		t.least = t.items[t.most-1].size
	}
}

func (t *top[T]) list() (items []T) {
	t.cut()
	for _, i := range t.items {
		items = append(items, i.item)
	}
	return items
}
