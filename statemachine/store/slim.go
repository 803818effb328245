package store

import "slices"

// A slim block takes the place of a block when values have left that (see aging.go). It has the
// same versions in the same order, some of them as outlines. They keep their places, so that the
// event log, chains and links stay as they are. An index says where each one lies now.
//
// A reader may meet a version in both blocks. So two pointers can differ and mean the same version,
// and a version that had its value can be an outline at the next look.

// slimBlock never changes, but for what changes in any version.
type slimBlock struct {
	words []uint64
	index []slimIndexEntry // in order
}

// slimIndexEntry has the word of a version's place, and the word where it lies.
type slimIndexEntry struct{ original, actual uint16 }

// version returns what has a place with this word.
func (b *slimBlock) version(word uint16) *Version {
	last := len(b.index) - 1
	i := int(word) * last / max(1, int(b.index[last].original)) // right where versions are of one size
	if b.index[i].original != word {
		i, _ = slices.BinarySearchFunc(b.index, word, func(s slimIndexEntry, word uint16) int {
			return int(s.original) - int(word)
		})
	}
	return versionAt(&b.words[0], int(b.index[i].actual))
}

// blockCursor stands at a version of a block, or at its end: it is a word, or in a slim block a
// position in the index. 0 is the first version.
type blockCursor int

// at returns the version at a cursor, the word of its place, and the cursor of the next one. At the
// end the version is nil.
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

// appendExternal appends v with an outline in place of its value. Any goroutine may call it, as it
// leaves out what the machine may change: see follow.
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

// copyChainFrom gives a long copy of a version its chain, and the way to the version before it.
func (v *Version) copyChainFrom(original *Version) {
	v.setPrev(original.prevPtr(), original.sinceLinks())
	v.setChain(original.chain())
}

// installSlim has a slim block take the place of a block.
func (s *Store) installSlim(blockID uint32, slim *slimBlock, live int) {
	b := &s.blockStates[blockID]
	s.totalWords += len(slim.words) - len(b.words)
	b.words, b.slim, b.filled, b.live = slim.words, slim, len(slim.words), live
	s.slimBlocks.set(blockID, slim) // first: readers look there when the block is gone
	s.blocks.set(blockID, nil)
	s.maybeQueueEvacuation(blockID)
	s.maybeStartAging(blockID) // more may have been replaced meanwhile
}
