package mvcc

import (
	"bytes"
	"math"
	"sort"

	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/keytree"
	"github.com/detcd/detcd/statemachine/store"
)

// firstBatchLen is the size of a scanner's first batch. It is small, as most scans are short. Each
// further batch doubles it, up to store.MaxSearched.
const firstBatchLen = 4

// KeyScanner visits the keys of a range in one KeySet, in key order. It prefetches versions in
// batches; see store/prefetch.go. The zero value is an exhausted scanner.
type KeyScanner struct {
	store       *store.Store
	it          keytree.Iterator
	span        Span
	batchLen    int  // of the next batch; 0 if there is none
	prefetching bool // the iterator's prefetching is enabled
	// The predecessors of the versions after this revision are prefetched too.
	historyFrom int64
	batch       [store.MaxSearched]*store.Version
	pos, n      int    // batch[pos:n] is not consumed yet
	key         []byte // of batch[pos], or nil at the end
}

// noHistory is the historyFrom of a scan that visits only the newest versions.
const noHistory = math.MaxInt64

// Start positions the scanner at the first key in r. Set history if the caller will also visit
// older versions.
func (s *KeyScanner) Start(rd *Reader, set KeySet, r auth.Range, history bool) {
	historyFrom := int64(noHistory)
	if history {
		historyFrom = 0
	}
	s.start(rd, set, spanOf(r), historyFrom)
}

func (s *KeyScanner) start(rd *Reader, set KeySet, span Span, historyFrom int64) {
	s.store = rd.store
	s.it = rd.tree(set).From(span.start)
	s.span = span
	s.batchLen = firstBatchLen
	s.prefetching = false
	s.historyFrom = historyFrom
	s.Fetch()
}

// Key returns the next key without advancing, or nil at the end.
func (s *KeyScanner) Key() []byte { return s.key }

// Next returns the newest version of the next key, which must exist, and advances. The version may
// be newer than the reader; see Reader.Visible.
func (s *KeyScanner) Next() *store.Version {
	v := s.batch[s.pos]
	s.skip(1)
	return v
}

// skip advances by n keys of the batch.
func (s *KeyScanner) skip(n int) {
	s.pos += n
	if s.pos < s.n {
		s.key = s.batch[s.pos].Key()
	} else {
		s.Fetch()
	}
}

// runBefore returns the part of Batch that precedes the other scanner's key. s must be the first of
// the two.
func (s *KeyScanner) runBefore(other *KeyScanner) []*store.Version {
	batch := s.Batch()
	if other.key == nil || bytes.Compare(batch[len(batch)-1].Key(), other.key) < 0 {
		return batch
	}
	n := 1
	for n < len(batch) && bytes.Compare(batch[n].Key(), other.key) < 0 {
		n++
	}
	return batch[:n]
}

// Batch returns the newest versions of the next keys, at least one, without advancing. Call Fetch
// after consuming all of them.
func (s *KeyScanner) Batch() []*store.Version { return s.batch[s.pos:s.n] }

// Fetch advances to the next batch.
func (s *KeyScanner) Fetch() {
	var chains [store.MaxSearched]uint32
	s.key = nil
	s.pos = 0
	s.n = 0
	if s.batchLen == 0 {
		return
	}
	s.n = s.it.NextBatch(chains[:s.batchLen])
	s.store.NewestOf(chains[:s.n], &s.batch)
	isBeyond := func(i int) bool { return s.span.endsBefore(s.batch[i].Key()) }
	switch {
	case s.n == 0 || isBeyond(s.n-1):
		s.n = sort.Search(s.n, isBeyond)
		s.batchLen = 0
	case s.batchLen < store.MaxSearched:
		s.batchLen *= 2
	case !s.prefetching:
		s.prefetching = true
		s.it.EnablePrefetch()
	}
	if s.n > 0 {
		s.key = s.batch[0].Key()
	}
	if s.historyFrom != noHistory {
		s.prefetchHistory()
	}
}

func (s *KeyScanner) prefetchHistory() {
	var buf [store.MaxSearched]*store.Version
	newer := buf[:0]
	for _, v := range s.Batch() {
		if !v.IsOnlyInline() && v.Main() > s.historyFrom {
			newer = append(newer, v)
		}
	}
	s.store.TouchBefore(newer)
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
