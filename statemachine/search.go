package statemachine

import (
	"bytes"

	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/keytree"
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

// searchedMost is how many keys' memory is fetched together. More than touchedMost are worth it here, as
// all keys are looked at.
const searchedMost = 64

// searchedKeys goes over the keys of a range in one of a view's trees. The memory of the next ones is
// fetched together: see touch.go.
type searchedKeys struct {
	store  *store
	it     keytree.Iterator
	left   int  // keys that are not in newest yet
	older  bool // older versions will be looked at, too
	newest [searchedMost]*version
	at, n  int
	// key is that of the next one; nil: there is none.
	key []byte
}

func (s *searchedKeys) begin(st *store, t *keytree.Tree, r auth.Range, older bool) {
	from, to := t.Rank([]byte(r.Start)), t.Len()
	if r.End != "" {
		to = t.Rank([]byte(r.End))
	}
	*s = searchedKeys{store: st, left: max(0, to-from), older: older}
	if s.left > 0 {
		s.it = t.From([]byte(r.Start))
		if s.left > searchedMost {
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
	var chains [searchedMost]uint32
	s.at, s.n = 0, s.it.Some(chains[:min(s.left, searchedMost)])
	s.left -= s.n
	s.store.newestOf(chains[:s.n], &s.newest)
	touch(s.newest[:s.n])
	s.key = s.newest[0].key()
	if !s.older {
		return
	}
	var before [searchedMost]*version
	n := 0
	for _, v := range s.newest[:s.n] {
		if p := v.before(); p != 0 {
			before[n] = s.store.version(p)
			n++
		}
	}
	if n > 1 {
		touch(before[:n])
	}
}

// newestOf is newest for several chains. Each step has a short loop of its own, so that the
// processor waits for the memory of many at a time.
func (s *store) newestOf(chains []uint32, newest *[searchedMost]*version) {
	var places [searchedMost]place
	for i, chain := range chains {
		places[i] = s.newestAt(chain)
	}
	for i, p := range places[:len(chains)] {
		newest[i] = s.version(p)
	}
}

// fetched are the newest versions of the next keys, one at least. Who takes them all calls fetch.
func (s *searchedKeys) fetched() []*version { return s.newest[s.at:s.n] }

// next returns the newest version of the next key, which there must be. It may be newer than the view.
func (s *searchedKeys) next() *version {
	v := s.newest[s.at]
	if s.at++; s.at < s.n {
		s.key = s.newest[s.at].key()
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

// asOf returns what a chain has at a revision, also a deletion, and the revision that made it.
func (s *store) asOf(newest *version, rev int64) (v *version, main int64, deletion bool) {
	for v = newest; ; v = s.towards(v, rev) {
		if main, deletion = v.made(); main <= rev {
			return v, main, deletion
		}
	}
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
