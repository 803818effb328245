package store

import (
	"fmt"
	"maps"

	"github.com/detcd/detcd/internal/mark"
)

// LinkEvery is the interval at which a key's versions have skip links to much older versions. As in
// a skip list, a search takes steps logarithmic in the number of newer versions. A key with few
// versions has no links.
//
// Links are never cleared. A link stores its target's revision, and only a search for an older
// revision follows it. A version that a view in use can read, or any later one, is still at its
// address. Any other target may have been freed or reused.
const LinkEvery = 32

// skipLinks are stored after a version's key-value.
type skipLinks struct {
	next skipLink // the previous version with links
	// jump points to next's target, or further. A key's linked versions form a list of trees,
	// newest first. Each version is a root, and jump points to the root of the following tree. If
	// the first two trees have equal size, the next version joins them as their root (E. W. Myers,
	// "An applicative random-access stack").
	jump     skipLink
	treeSize int64 // in versions
}

type skipLink struct {
	ptr  versionPtr
	main int64 // the target's revision
}

// noLink is never followed, as no search is for a revision below -1.
var noLink = skipLink{main: -1}

var markLinkFollowed = mark.Rare("a search for an old version follows a skip link")

// Towards returns a predecessor of v on the way to the version visible at rev, or nil at the end of
// the chain. v must be newer than rev.
//
// It panics if a compaction has begun to remove versions visible at rev. That cannot happen if rev
// is at least the compact revision of the reader's view.
func (s *Store) Towards(v *Version, rev int64) *Version {
	if target := s.compactTarget.Load(); rev < target {
		panic(fmt.Sprintf("statemachine: lookup of key %q at revision %d, below compact revision %d",
			v.Key(), rev, target))
	}
	return s.towardsRetained(v, rev)
}

// towardsRetained is like Towards for a version at rev that is known to be retained, even if
// compacted. Older versions are removed first, so all links on the way are valid.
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

// setLinks fills the links of v at p, which will become its chain's newest version. It follows no
// link to a revision at or below compacted.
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
			l.jump = jump.jump
			l.treeSize = 1 + next.treeSize + jump.treeSize
		}
	}
}

// lastLinkedBytes estimates the size of an entry of Store.lastLinked, including spare capacity.
const lastLinkedBytes = 48

// forgetLinked is called when a compaction hides the version v at p, or drops its event.
func (s *Store) forgetLinked(p versionPtr, v *Version) {
	if !v.isLinked() || s.lastLinked[v.chain()].ptr != p {
		return
	}
	delete(s.lastLinked, v.chain())
	if len(s.lastLinked) <= s.peakLinked/4 { // Go maps never shrink
		s.lastLinked = maps.Collect(maps.All(s.lastLinked))
		s.peakLinked = len(s.lastLinked)
	}
}
