package statemachine

import (
	"bytes"

	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/keytree"
	"github.com/detcd/detcd/statemachine/store"
)

// A search looks at all keys of a range, and answers with little. It may take long, so it asks whoever
// wants the answer, again and again, whether it is to go on. It knows no time itself.

// GoOn is asked each searchStep keys and versions. It may wait, and has the search end by false. Nil
// never does.
type GoOn func() bool

// searchStep takes some ten microseconds.
const searchStep = 1 << 10

// searching is what all searches have.
type searching struct {
	goOn   GoOn
	looked int64
	ended  bool // by goOn
}

// look counts a key or a version.
func (s *searching) look() {
	if s.looked++; s.looked%searchStep == 0 {
		s.ask()
	}
}

func (s *searching) ask() {
	if s.goOn != nil && !s.ended {
		s.ended = !s.goOn()
	}
}

// searchedKeys goes over the keys of a range in one of a view's trees. The memory of the next ones is
// fetched together: see store/touch.go.
type searchedKeys struct {
	store  *store.Store
	it     keytree.Iterator
	left   int  // keys that are not in newest yet
	older  bool // older versions will be looked at, too
	newest [store.SearchedMost]*store.Version
	at, n  int
	// key is that of the next one; nil: there is none.
	key []byte
}

func (s *searchedKeys) begin(st *store.Store, t *keytree.Tree, r auth.Range, older bool) {
	from, to := t.Rank([]byte(r.Start)), t.Len()
	if r.End != "" {
		to = t.Rank([]byte(r.End))
	}
	*s = searchedKeys{store: st, left: max(0, to-from), older: older}
	if s.left > 0 {
		s.it = t.From([]byte(r.Start))
		if s.left > store.SearchedMost {
			s.it.Ahead()
		}
		s.fetch()
	}
}

// fetch goes on with the next keys.
func (s *searchedKeys) fetch() {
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
func (s *searchedKeys) fetched() []*store.Version { return s.newest[s.at:s.n] }

// next returns the newest version of the next key, which there must be. It may be newer than the view.
func (s *searchedKeys) next() *store.Version {
	v := s.newest[s.at]
	if s.at++; s.at < s.n {
		s.key = s.newest[s.at].Key()
	} else {
		s.fetch()
	}
	return v
}

// firstOf returns the one of two whose next key comes first; nil: there are no more.
func firstOf(a, b *searchedKeys) *searchedKeys {
	switch {
	case a.key == nil && b.key == nil:
		return nil
	case b.key == nil, a.key != nil && bytes.Compare(a.key, b.key) < 0:
		return a
	}
	return b
}

// SearchWeight is about how many bytes of memory a search below a prefix looks at: some of each key,
// and nothing of the values.
func (v *View) SearchWeight(prefix []byte) int64 {
	r := rangeOfPrefix(prefix)
	s := span{from: []byte(r.Start), to: []byte(r.End), open: r.End == ""}
	return int64(count(v.keys.live, s)+count(v.keys.dead, s)) * searchedBytes
}

// searchedBytes is what is looked at for a key: two lines of the processor's cache.
const searchedBytes = 128
