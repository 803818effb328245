package mvcc

import (
	"bytes"

	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/keytree"
	"github.com/detcd/detcd/statemachine/store"
)

// KeyScanner visits the keys of a range in one KeySet, in key order. It prefetches versions in
// batches; see store/prefetch.go. The zero value is an exhausted scanner.
type KeyScanner struct {
	store     *store.Store
	it        keytree.Iterator
	remaining int  // keys that are not fetched yet
	history   bool // also prefetch the previous versions
	batch     [store.MaxSearched]*store.Version
	pos, n    int    // batch[pos:n] is not consumed yet
	key       []byte // of batch[pos], or nil at the end
}

// Start positions the scanner at the first key in r. Set history if the caller will also visit
// older versions.
func (s *KeyScanner) Start(rd *Reader, set KeySet, r auth.Range, history bool) {
	*s = KeyScanner{store: rd.store, remaining: rd.Count(set, r), history: history}
	if s.remaining > 0 {
		s.it = rd.tree(set).From([]byte(r.Start))
		if s.remaining > store.MaxSearched {
			s.it.EnablePrefetch()
		}
		s.Fetch()
	}
}

// Key returns the next key without advancing, or nil at the end.
func (s *KeyScanner) Key() []byte { return s.key }

// Next returns the newest version of the next key, which must exist, and advances. The version may
// be newer than the reader; see Reader.Visible.
func (s *KeyScanner) Next() *store.Version {
	v := s.batch[s.pos]
	s.pos++
	if s.pos < s.n {
		s.key = s.batch[s.pos].Key()
	} else {
		s.Fetch()
	}
	return v
}

// Batch returns the newest versions of the next keys, at least one, without advancing. Call Fetch
// after consuming all of them.
func (s *KeyScanner) Batch() []*store.Version { return s.batch[s.pos:s.n] }

// Fetch advances to the next batch.
func (s *KeyScanner) Fetch() {
	if s.remaining == 0 {
		s.key = nil
		return
	}
	var chains [store.MaxSearched]uint32
	s.pos = 0
	s.n = s.it.NextBatch(chains[:min(s.remaining, store.MaxSearched)])
	s.remaining -= s.n
	s.store.NewestOf(chains[:s.n], &s.batch)
	s.key = s.batch[0].Key()
	if s.history {
		s.store.TouchBefore(s.batch[:s.n])
	}
}

// FirstOf returns the scanner whose next key sorts first, or nil if both are exhausted.
func FirstOf(a, b *KeyScanner) *KeyScanner {
	switch {
	case a.key == nil && b.key == nil:
		return nil
	case b.key == nil, a.key != nil && bytes.Compare(a.key, b.key) < 0:
		return a
	}
	return b
}
