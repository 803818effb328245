package store

import "github.com/detcd/detcd/statemachine/keytree"

// The versions of a range lie far apart in memory, and the processor waits long for each. It can wait
// for several at a time, but looks ahead over a few hundred instructions only: too few to come to the
// next version while it deals with one. So the next versions are touched together first.

// TouchedMost is how many versions are touched together. The first times there are fewer: most ranges
// are short.
const TouchedMost = 16

// NewestFrom calls f with the newest version of each key from key from on, in order, until f returns
// false.
func (s *Store) NewestFrom(t *keytree.Tree, from []byte, f func(newest *Version) bool) {
	var chains [TouchedMost]uint32
	var versions [TouchedMost]*Version
	it := t.From(from)
	for batch := 1; ; batch = min(2*batch, TouchedMost) {
		n := it.Some(chains[:batch])
		if n == 0 {
			return
		}
		for i, chain := range chains[:n] {
			versions[i] = s.Newest(chain)
		}
		if n > 1 {
			Touch(versions[:n])
		}
		for _, v := range versions[:n] {
			if !f(v) {
				return
			}
		}
	}
}

// SearchedMost is how many keys' memory a search fetches together. More than TouchedMost are worth
// it there, as all keys are looked at.
const SearchedMost = 64

// NewestOf is Newest for several chains, and touches the versions. Each step has a short loop of
// its own, so that the processor waits for the memory of many at a time.
func (s *Store) NewestOf(chains []uint32, newest *[SearchedMost]*Version) {
	var ptrs [SearchedMost]versionPtr
	for i, chain := range chains {
		ptrs[i] = s.newestPtr(chain)
	}
	for i, p := range ptrs[:len(chains)] {
		newest[i] = s.version(p)
	}
	Touch(newest[:len(chains)])
}

// TouchBefore touches the version before each of these, which are SearchedMost at most.
func (s *Store) TouchBefore(versions []*Version) {
	var prev [SearchedMost]*Version
	n := 0
	for _, v := range versions {
		if p := v.prevPtr(); p != 0 {
			prev[n] = s.version(p)
			n++
		}
	}
	if n > 1 {
		Touch(prev[:n])
	}
}

// Touch has the processor fetch the beginnings of versions, up to their revisions: in most cases they
// take one or two lines of its cache.
//
//go:noinline
func Touch(versions []*Version) (sum int) {
	for _, v := range versions {
		sum += int(v.size)
	}
	for _, v := range versions {
		kv := v.KV()
		sum += int(kv[min(prefetchOffset, len(kv)-1)])
	}
	return sum
}

// prefetchOffset is how far into a key-value it is looked.
const prefetchOffset = 56
