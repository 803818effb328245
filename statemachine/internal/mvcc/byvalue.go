package mvcc

import (
	"bytes"

	"github.com/detcd/detcd/statemachine/store"
)

// A sort by value may have more values than there is memory. So it keeps only the beginning of each.
// Where two beginnings are the same, it reads both values again.

const (
	// beginningsBytes is what the beginnings of one sort take together, unless there are very many.
	beginningsBytes = 8 << 20
	beginningLeast  = 32
)

// byValue compares versions by their values.
type byValue struct {
	store      *store.Store
	beginnings map[*store.Version][]byte // of values that are not in memory; looked up, never ranged over
	// last are the two values that were read again last. A sort compares many with one.
	last [2]readValue
	err  error // of the first value that can't be read; the order is void then
}

type readValue struct {
	of    *store.Version
	value []byte
}

// newByValue reads the beginnings.
func newByValue(s *store.Store, versions []*store.Version) *byValue {
	b := &byValue{store: s, beginnings: map[*store.Version][]byte{}}
	most := max(beginningsBytes/len(versions), beginningLeast)
	for _, v := range versions {
		if !s.InMemory(v) {
			value := b.whole(v)
			b.beginnings[v] = bytes.Clone(value[:min(len(value), most)])
		}
	}
	return b
}

func (b *byValue) less(x, y *store.Version) bool {
	if b.err != nil {
		return false
	}
	p, q := b.beginning(x), b.beginning(y)
	n := min(len(p), len(q))
	if order := bytes.Compare(p[:n], q[:n]); order != 0 {
		return order < 0
	}
	if n == x.ValueSize() || n == y.ValueSize() { // one is the beginning of the other
		return x.ValueSize() < y.ValueSize()
	}
	return bytes.Compare(b.whole(x), b.whole(y)) < 0
}

func (b *byValue) beginning(v *store.Version) []byte {
	if kept, ok := b.beginnings[v]; ok {
		return kept
	}
	return b.whole(v)
}

func (b *byValue) whole(v *store.Version) []byte {
	if b.last[0].of == v {
		return b.last[0].value
	}
	if b.last[0], b.last[1] = b.last[1], b.last[0]; b.last[0].of != v {
		value, err := b.store.Value(v)
		if b.last[0] = (readValue{v, value}); b.err == nil {
			b.err = err
		}
	}
	return b.last[0].value
}
