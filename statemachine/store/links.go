package store

import (
	"fmt"
	"maps"

	"github.com/detcd/detcd/mark"
)

// One version in LinkEvery of its key has links beside the key-value: ways to much older versions.
// With them a version is found in a number of steps that is logarithmic in the number of the newer
// ones, as in a skip list. A key with few versions has none, so links cost it nothing.
//
// A link says of which revision the version is that it leads to. Who looks for an older revision
// than that follows it, and nobody else: so a link is never cut. All that may be read by a view in
// use, or was made later than that, is still in its place. What a link leads to otherwise may be
// gone, or its memory used for something else.
const LinkEvery = 32

// skipLinks are what a version has after its key-value.
type skipLinks struct {
	next skipLink // the version with links before this one
	// jump is where next leads, or beyond. The linked versions of a key make trees, newest first.
	// Each version is the root of a tree, and far leads to the root of the tree after it. Of two
	// trees of one size that come first, the next version makes one, with itself as the root (E. W.
	// Myers, "An applicative random-access stack").
	jump     skipLink
	treeSize int64 // of the tree, in versions
}

type skipLink struct {
	ptr  versionPtr
	main int64 // the revision that made the version there
}

// noLink is followed by nobody: no revision is looked for that is older than -1.
var noLink = skipLink{main: -1}

var markLinkFollowed = mark.Rare("an old version of a key is found by links that pass over newer ones")

// Towards returns a version before v, on the way to the one that a reader at revision rev sees; v
// is newer than that. It is nil at the end of the chain.
//
// Invariant: no compaction has begun to remove what is visible at rev. That holds for each revision
// from the reader's compacted one on.
func (s *Store) Towards(v *Version, rev int64) *Version {
	if target := s.compactTarget.Load(); rev < target {
		panic(fmt.Sprintf("statemachine: key %q is looked for at revision %d, and is compacted to %d",
			v.Key(), rev, target))
	}
	return s.towardsRetained(v, rev)
}

// towardsRetained is Towards for a version of revision rev that the store is known to keep, even if it
// is compacted. Older versions go first, so all links on the way lead to versions that are kept.
func (s *Store) towardsRetained(v *Version, rev int64) *Version {
	if l := v.links(); l != nil && l.next.main > rev {
		markLinkFollowed.Hit()
		if l.jump.main > rev {
			return s.version(l.jump.ptr)
		}
		return s.version(l.next.ptr)
	}
	return s.Before(v)
}

// setLinks fills the links of v at p, which will be the newest version of its chain. Nothing that
// was made at revision compacted or before is looked at through a link.
func (s *Store) setLinks(p versionPtr, v *Version, compacted int64) {
	l := v.links()
	*l = skipLinks{next: noLink, jump: noLink, treeSize: 1}
	last := s.lastLinked[v.chain()]
	s.lastLinked[v.chain()] = skipLink{p, v.Main()}
	s.peakLinked = max(s.peakLinked, len(s.lastLinked))
	if last.main <= max(compacted, 0) {
		return
	}
	l.next = last
	l.jump = last
	if next := s.version(last.ptr).links(); next.jump.main > compacted {
		if jump := s.version(next.jump.ptr).links(); jump.treeSize == next.treeSize {
			l.jump, l.treeSize = jump.jump, 1+next.treeSize+jump.treeSize
		}
	}
}

// lastLinkedBytes is about what an entry of Store.lastLinked takes, with the map's spare capacity.
const lastLinkedBytes = 48

// forgetLinked is called when a compaction hides the version v at p, or drops its event.
func (s *Store) forgetLinked(p versionPtr, v *Version) {
	if !v.isLinked() || s.lastLinked[v.chain()].ptr != p {
		return
	}
	delete(s.lastLinked, v.chain())
	if len(s.lastLinked) <= s.peakLinked/4 { // a map never shrinks by itself
		s.lastLinked = maps.Collect(maps.All(s.lastLinked))
		s.peakLinked = len(s.lastLinked)
	}
}
