package store

import "slices"

// A slim block replaces a block whose values have aged out (aging.go). It has the same versions in
// the same order, some now with handles. An index maps their original offsets to the new ones, so
// the pointers in the event log, chains and links stay valid.
//
// A reader may see a version in both blocks. So two different *Version can be the same version, and
// an inline version can be external at the next lookup.

// slimBlock is immutable, except for the mutable fields of its versions.
type slimBlock struct {
	words []uint64
	index []slimIndexEntry // sorted
}

// slimIndexEntry maps the word offset in a versionPtr to the offset in the slim block.
type slimIndexEntry struct{ original, actual uint16 }

// version returns the version with this original offset.
func (b *slimBlock) version(word uint16) *Version {
	last := len(b.index) - 1
	// Guess the index by interpolation, which is exact if the versions have equal sizes.
	i := int(word) * last / max(1, int(b.index[last].original))
	if b.index[i].original != word {
		i, _ = slices.BinarySearchFunc(b.index, word, func(s slimIndexEntry, word uint16) int {
			return int(s.original) - int(word)
		})
	}
	return versionAt(&b.words[0], int(b.index[i].actual))
}

// blockCursor is a position in a block: a word offset, or in a slim block an index. 0 is the first
// version.
type blockCursor int

// at returns the version at a cursor, its original offset, and the next cursor. The version is nil
// at the end.
func (b *blockState) at(c blockCursor) (v *Version, word versionPtr, next blockCursor) {
	switch {
	case b.slim == nil && int(c) < b.filled:
		v = versionAt(&b.words[0], int(c))
		return v, versionPtr(c), c + blockCursor(v.words())
	case b.slim != nil && int(c) < len(b.slim.index):
		s := b.slim.index[c]
		return versionAt(&b.words[0], int(s.actual)), versionPtr(s.original), c + 1
	}
	return nil, 0, c
}

// appendExternal appends a copy of v with a handle instead of its value. Any goroutine may call it,
// as it omits the mutable fields; see copyChainFrom.
func (v *Version) appendExternal(words []uint64) []uint64 {
	fields := v.Fields()
	fields.Value = nil
	layout := versionLayout{sub: v.Sub(), linked: v.isLinked(), external: true, signature: v.Signature()}
	start, size := len(words), fields.Size()
	words = append(words, make([]uint64, layout.words(size))...)
	dst := versionAt(&words[0], start)
	dst.init(size, &layout)
	fields.Append(dst.KV()[:0])
	*dst.handle() = handleOf(v.KV())
	if l := v.links(); l != nil {
		*dst.links() = *l
	}
	return words
}

// copyChainFrom copies the chain id and the previous pointer to v, which must be long.
func (v *Version) copyChainFrom(original *Version) {
	v.setPrev(original.prevPtr(), original.sinceLinks())
	v.setChain(original.chain())
}

// installSlim replaces a block with a slim block.
func (s *Store) installSlim(blockID uint32, slim *slimBlock, live int) {
	b := &s.blockStates[blockID]
	s.totalWords += len(slim.words) - len(b.words)
	b.words = slim.words
	b.slim = slim
	b.filled = len(slim.words)
	b.live = live
	s.slimBlocks.set(blockID, slim) // first: readers look here once blocks has nil
	s.blocks.set(blockID, nil)
	s.maybeQueueEvacuation(blockID)
	s.maybeStartAging(blockID) // more may have been superseded meanwhile
}
