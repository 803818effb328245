package mvcc

import (
	"bytes"

	"github.com/detcd/detcd/statemachine/keytree"
	"github.com/detcd/detcd/statemachine/store"
)

// ascend calls f with the chain of each key from start on, in key order, until f returns false.
func ascend(t *keytree.Tree, start []byte, f func(chain uint32) bool) {
	it := t.From(start)
	for chain, ok := it.Next(); ok && f(chain); chain, ok = it.Next() {
	}
}

// count returns the number of t's keys in s, without visiting them.
func count(t *keytree.Tree, s Span) int {
	if s.point {
		if _, ok := t.Get(s.start); ok {
			return 1
		}
		return 0
	}
	end := t.Len()
	if !s.open {
		end = t.Rank(s.end)
	}
	return max(0, end-t.Rank(s.start))
}

// mergeIterator visits the live and the deleted keys together, in key order.
type mergeIterator struct {
	store      *store.Store
	live, dead peekIterator
}

func newMergeIterator(rd *Reader, start []byte) *mergeIterator {
	it := &mergeIterator{
		store: rd.store,
		live:  peekIterator{it: rd.live.From(start)},
		dead:  peekIterator{it: rd.dead.From(start)},
	}
	it.live.advance(it.store)
	it.dead.advance(it.store)
	return it
}

// next returns the chain of the next key, or false at the end of both trees.
func (it *mergeIterator) next() (chain uint32, ok bool) {
	first := &it.dead
	if it.dead.chain == 0 || it.live.chain != 0 && bytes.Compare(it.live.key, it.dead.key) < 0 {
		first = &it.live
	}
	chain = first.chain
	if chain != 0 {
		first.advance(it.store)
	}
	return chain, chain != 0
}

// peekIterator is a tree iterator whose next element is known.
type peekIterator struct {
	it    keytree.Iterator
	chain uint32 // 0 at the end
	key   []byte
}

func (p *peekIterator) advance(s *store.Store) {
	p.key = nil
	p.chain, _ = p.it.Next()
	if p.chain != 0 {
		p.key = s.KeyOf(p.chain)
	}
}
