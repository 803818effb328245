package mvcc

import (
	"bytes"

	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/keytree"
	"github.com/detcd/detcd/statemachine/store"
)

// searchedKeys goes over the keys of a range in one of a view's trees. The memory of the next ones is
// fetched together: see store/touch.go.
type KeyScanner struct {
	store  *store.Store
	it     keytree.Iterator
	left   int  // keys that are not in newest yet
	older  bool // older versions will be looked at, too
	newest [store.SearchedMost]*store.Version
	at, n  int
	// key is that of the next one; nil: there is none.
	key []byte
}

func (s *KeyScanner) Start(rd *Reader, set KeySet, r auth.Range, older bool) {
	st, t := rd.store, rd.tree(set)
	from, to := t.Rank([]byte(r.Start)), t.Len()
	if r.End != "" {
		to = t.Rank([]byte(r.End))
	}
	*s = KeyScanner{store: st, left: max(0, to-from), older: older}
	if s.left > 0 {
		s.it = t.From([]byte(r.Start))
		if s.left > store.SearchedMost {
			s.it.Ahead()
		}
		s.Fetch()
	}
}

// fetch goes on with the next keys.
func (s *KeyScanner) Fetch() {
	if s.left == 0 {
		s.key = nil
		return
	}
	var chains [store.SearchedMost]uint32
	s.at, s.n = 0, s.it.Some(chains[:min(s.left, store.SearchedMost)])
	s.left -= s.n
	s.store.NewestOf(chains[:s.n], &s.newest)
	s.key = s.newest[0].Key()
	if s.older {
		s.store.TouchBefore(s.newest[:s.n])
	}
}

// fetched are the newest versions of the next keys, one at least. Who takes them all calls fetch.
func (s *KeyScanner) Batch() []*store.Version { return s.newest[s.at:s.n] }

// next returns the newest version of the next key, which there must be. It may be newer than the view.
func (s *KeyScanner) Next() *store.Version {
	v := s.newest[s.at]
	if s.at++; s.at < s.n {
		s.key = s.newest[s.at].Key()
	} else {
		s.Fetch()
	}
	return v
}

// firstOf returns the one of two whose next key comes first; nil: there are no more.
func FirstOf(a, b *KeyScanner) *KeyScanner {
	switch {
	case a.key == nil && b.key == nil:
		return nil
	case b.key == nil, a.key != nil && bytes.Compare(a.key, b.key) < 0:
		return a
	}
	return b
}

func (s *KeyScanner) Key() []byte { return s.key }
