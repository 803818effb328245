package store

// The versions of a range are scattered in memory, so each costs a cache miss. The CPU can overlap
// misses, but only within a few hundred instructions, which is less than the work for one version.
// So versions are prefetched ("touched") in batches.

// MaxPrefetched is the prefetch batch for a list of versions.
const MaxPrefetched = 16

// MaxSearched is the prefetch batch of a search. It exceeds MaxPrefetched, as a search visits all
// keys.
const MaxSearched = 64

// NewestOf is Newest for several chains, and prefetches the versions. Each step is a short loop, so
// that its cache misses overlap.
func (s *Store) NewestOf(chains []uint32, newest *[MaxSearched]*Version) {
	var ptrs [MaxSearched]versionPtr
	for i, chain := range chains {
		ptrs[i] = s.newestPtr(chain)
	}
	for i, p := range ptrs[:len(chains)] {
		newest[i] = s.version(p)
	}
	Touch(newest[:len(chains)])
}

// TouchBefore prefetches the predecessors of at most MaxSearched versions.
func (s *Store) TouchBefore(versions []*Version) {
	var prev [MaxSearched]*Version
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

// Touch prefetches the start of each version, up to its revisions: usually one or two cache lines.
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

// prefetchOffset is the offset of the byte of a key-value that Touch reads.
const prefetchOffset = 56
