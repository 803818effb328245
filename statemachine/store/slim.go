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
	index []shifted // in order
}

// shifted has the word of a version's place, and the word where it lies.
type shifted struct{ word, now uint16 }

// version returns what has a place with this word.
func (b *slimBlock) version(word uint16) *Version {
	last := len(b.index) - 1
	i := int(word) * last / max(1, int(b.index[last].word)) // right where versions are of one size
	if b.index[i].word != word {
		i, _ = slices.BinarySearchFunc(b.index, word, func(s shifted, word uint16) int {
			return int(s.word) - int(word)
		})
	}
	return versionAt(&b.words[0], int(b.index[i].now))
}

// blockCursor stands at a version of a block, or at its end: it is a word, or in a slim block a
// position in the index. 0 is the first version.
type blockCursor int

// at returns the version at a cursor, the word of its place, and the cursor of the next one. At the
// end the version is nil.
func (b *blockUse) at(c blockCursor) (v *Version, word place, next blockCursor) {
	switch {
	case b.slim == nil && int(c) < b.filled:
		v = versionAt(&b.words[0], int(c))
		return v, place(c), c + blockCursor(v.words())
	case b.slim != nil && int(c) < len(b.slim.index):
		s := b.slim.index[c]
		return versionAt(&b.words[0], int(s.now)), place(s.word), c + 1
	}
	return nil, 0, c
}

// appendOutlined appends v with an outline in place of its value. Any goroutine may call it, as it
// leaves out what the machine may change: see follow.
func (v *Version) appendOutlined(words []uint64) []uint64 {
	f := v.Fields()
	f.Value = nil
	form := form{number: v.Sub(), linked: v.isLinked(), outlined: true, signature: v.Signature()}
	at, size := len(words), f.Size()
	words = append(words, make([]uint64, form.words(size))...)
	to := versionAt(&words[0], at)
	to.begin(size, &form)
	f.Append(to.KV()[:0])
	*to.outline() = outlineOf(v.KV())
	if l := v.links(); l != nil {
		*to.links() = *l
	}
	return words
}

// follow gives a long copy of a version its chain, and the way to the version before it.
func (v *Version) follow(original *Version) {
	v.setBefore(original.before(), original.sinceLinks())
	v.setChain(original.chain())
}

// swap has a slim block take the place of a block.
func (s *Store) swap(number uint32, slim *slimBlock, live int) {
	b := &s.kept[number]
	s.words += len(slim.words) - len(b.words)
	b.words, b.slim, b.filled, b.live = slim.words, slim, len(slim.words), live
	s.slims.set(number, slim) // first: readers look there when the block is gone
	s.blocks.set(number, nil)
	s.consider(number)
	s.considerAging(number) // more may have been replaced meanwhile
}
