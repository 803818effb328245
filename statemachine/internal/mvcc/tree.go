package mvcc

import (
	"bytes"

	"github.com/detcd/detcd/statemachine/keytree"
	"github.com/detcd/detcd/statemachine/store"
)

// ascend calls f with the chain of each key from key from on, in order, until f returns false.
func ascend(t *keytree.Tree, from []byte, f func(chain uint32) bool) {
	it := t.From(from)
	for chain, ok := it.Next(); ok && f(chain); chain, ok = it.Next() {
	}
}

// span is a range of keys as the API's key and range_end fields say it.
type Span struct {
	from, to []byte
	point    bool // only the key from
	open     bool // no upper end
}

// newSpan reads range_end as etcd does. An empty range_end means the one key. A single zero byte means every key from key on. If range_end is not
// above key, the span is empty.
func NewSpan(key, rangeEnd []byte) Span {
	switch {
	case len(rangeEnd) == 0:
		return Span{from: key, point: true}
	case len(rangeEnd) == 1 && rangeEnd[0] == 0:
		return Span{from: key, open: true}
	}
	return Span{from: key, to: rangeEnd}
}

// past says that key lies beyond the span's upper end.
func (s Span) past(key []byte) bool { return !s.open && bytes.Compare(key, s.to) >= 0 }

// count is the number of keys in s, without visiting them.
func count(t *keytree.Tree, s Span) int {
	if s.point {
		if _, ok := t.Get(s.from); ok {
			return 1
		}
		return 0
	}
	end := t.Len()
	if !s.open {
		end = t.Rank(s.to)
	}
	return max(0, end-t.Rank(s.from))
}

// merged walks the keys of a reader's two trees, which have none in common, in one order.
type merged struct {
	store *store.Store
	a, b  ahead
}

// ahead is an iterator whose next chain is known; 0 at the end.
type ahead struct {
	it    keytree.Iterator
	chain uint32
	key   []byte
}

func (a *ahead) advance(s *store.Store) {
	a.key = nil
	if a.chain, _ = a.it.Next(); a.chain != 0 {
		a.key = s.KeyOf(a.chain)
	}
}

func newMerged(rd *Reader, from []byte) *merged {
	it := &merged{store: rd.store, a: ahead{it: rd.live.From(from)}, b: ahead{it: rd.dead.From(from)}}
	it.a.advance(it.store)
	it.b.advance(it.store)
	return it
}

// next returns the chain of the next key in order; false at the end of both trees.
func (it *merged) next() (chain uint32, ok bool) {
	from := &it.b
	if it.b.chain == 0 || it.a.chain != 0 && bytes.Compare(it.a.key, it.b.key) < 0 {
		from = &it.a
	}
	chain = from.chain
	if chain != 0 {
		from.advance(it.store)
	}
	return chain, chain != 0
}

func AllKeys() Span { return Span{open: true} }

func (s Span) Contains(key []byte) bool {
	if s.point {
		return bytes.Equal(key, s.from)
	}
	return bytes.Compare(key, s.from) >= 0 && !s.past(key)
}
