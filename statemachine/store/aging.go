package store

import (
	"math"
	"slices"
	"unsafe"

	"github.com/detcd/detcd/mark"
)

// History is seldom read once watchers have it. So only the newest history keeps its small values
// in memory. A block ages when half of it is replaced versions with such values. Where the aging
// blocks take too much, the oldest is written to the files of values, and a slim block (slim.go)
// takes its place. A key's newest version never leaves in this way.
//
//	turn  Store.Aging ──> lane  Aging.KeyValues, and the write ──> turn  Store.Aged

// countReplaced notes that the version at p is not the newest of its key any more.
func (s *Store) countReplaced(p versionPtr, v *Version) {
	if s.canAge(v) {
		s.blockStates[p.block()].replaced += v.words()
		s.maybeStartAging(p.block())
	}
}

// maybeStartAging has a block age if half of it is replaced.
func (s *Store) maybeStartAging(blockID uint32) {
	if b := &s.blockStates[blockID]; !b.aging && !b.evacuating && b.mostlyReplaced() {
		b.aging = true
		s.agingQueue = append(s.agingQueue, blockID)
		s.agingWords += len(b.words)
	}
}

// canAge says whether a version has a value that leaves the memory some time after it is replaced.
func (s *Store) canAge(v *Version) bool {
	from := s.external.AgingFrom
	return from > 0 && v.kvSize() > from && len(v.Fields().Value) >= from
}

func (b *blockState) mostlyReplaced() bool { return 2*b.replaced >= b.filled }

// stopAging takes a block out of those that age, if it is among them.
func (s *Store) stopAging(blockID uint32) {
	if b := &s.blockStates[blockID]; b.aging {
		b.aging = false
		i := slices.Index(s.agingQueue, blockID)
		s.agingQueue = slices.Delete(s.agingQueue, i, i+1)
		s.agingWords -= len(b.words)
	}
}

// AgingAtOnce is how many bytes of history are written in one go. A turn lets go of them all.
const AgingAtOnce = 1 << 20

// Aging are replaced values that are to leave the memory.
type Aging struct {
	blocks []agingBlock
	values []agingValue // of all blocks, in order
}

type agingBlock struct {
	id         uint32
	firstWord  *uint64 // tells the block from a later one of that number
	valueCount int
}

type agingValue struct {
	version  *Version
	external []uint64 // the version as the slim block will have it
}

// Aging returns the oldest replaced values, until the aging blocks take no more than keep bytes, or
// the blocks of the values take most bytes. Nil: there are none. Call Aged when they are in the
// files; else they will be returned again.
func (s *Store) Aging(keepBytes, maxBytes int64) *Aging {
	if int64(s.agingWords)*8 <= keepBytes {
		return nil // as in most turns
	}
	a, collectedBytes := &Aging{values: make([]agingValue, 0, s.lastAgingCount+s.lastAgingCount/8)}, int64(0)
	for i := 0; i < len(s.agingQueue) && int64(s.agingWords)*8-collectedBytes > keepBytes && collectedBytes < maxBytes; {
		blockID := s.agingQueue[i]
		if !s.collectAging(blockID, a) {
			s.stopAging(blockID)
			continue
		}
		collectedBytes += int64(len(s.blockStates[blockID].words)) * 8
		i++
	}
	if s.lastAgingCount = len(a.values); len(a.values) == 0 {
		return nil
	}
	return a
}

// collectAging adds the replaced values of a block to a. It says false where that is not worth it.
func (s *Store) collectAging(blockID uint32, a *Aging) bool {
	b, start := &s.blockStates[blockID], len(a.values)
	if !b.mostlyReplaced() {
		return false // it was still being filled as it began to age
	}
	maxValues := (math.MaxUint16 - len(b.words)) / maxExternalGrowth // see shifted
	for v, word, next := b.at(0); v != nil; v, word, next = b.at(next) {
		if len(a.values)-start < maxValues && s.canAgeOut(versionPtr(blockID)<<32|word, v) {
			a.values = append(a.values, agingValue{version: v})
		}
	}
	if len(a.values) == start {
		b.replaced = 0 // a compaction has removed them
		return false
	}
	a.blocks = append(a.blocks, agingBlock{blockID, &b.words[0], len(a.values) - start})
	return true
}

// canAgeOut says whether the version at p is replaced, and has a value that ages.
func (s *Store) canAgeOut(p versionPtr, v *Version) bool {
	return !v.isHidden() && s.newestPtr(v.chain()) != p && s.canAge(v)
}

// typicalExternalWords is about how many words a version takes as an outline.
const typicalExternalWords = 16

// KeyValues returns what is to be written. It makes their outlines, so it is work for a lane.
func (a *Aging) KeyValues() [][]byte {
	kvs := make([][]byte, len(a.values))
	words := make([]uint64, 0, len(a.values)*typicalExternalWords)
	for i := range a.values {
		v, start := &a.values[i], len(words)
		words = v.version.appendExternal(words)
		kvs[i], v.external = v.version.KV(), words[start:]
	}
	return kvs
}

var (
	markAged                = mark.New("replaced values leave the memory")
	markAgedAgain           = mark.Rare("more replaced values leave a block that is slim already")
	markEvacuatedWhileAging = mark.Rare("a block is evacuated while its replaced values are being written")
)

// Aged takes notice of where the key-values lie now. They leave the memory.
func (s *Store) Aged(a *Aging, pieces []Piece) {
	values := a.values
	for _, block := range a.blocks {
		n := block.valueCount
		if b := &s.blockStates[block.id]; b.evacuating || unsafe.SliceData(b.words) != block.firstWord {
			markEvacuatedWhileAging.Hit()
		} else {
			markAged.Hit()
			markAgedAgain.HitIf(b.slim != nil)
			s.makeSlim(block.id, values[:n], pieces[:n])
		}
		values, pieces = values[n:], pieces[n:]
	}
}

var markAgedInBuild = mark.Rare("replaced values leave the memory while a snapshot is read")

// writeOutAging makes room while a machine is built. Another member's snapshot has all values whole, and
// may be much larger than the memory that its sender needs.
func (s *Store) writeOutAging() error {
	ext := &s.external
	if ext.WriteAging == nil || !ext.canUseFiles() || int64(s.agingWords)*8 <= ext.History {
		return nil
	}
	aging := s.Aging(ext.History/2, AgingAtOnce)
	if aging == nil {
		return nil
	}
	pieces, err := ext.WriteAging(aging)
	switch {
	case err != nil:
		return &WriteError{err}
	case pieces == nil:
		ext.WriteAging = nil
	default:
		markAgedInBuild.Hit()
		s.Aged(aging, pieces)
	}
	return nil
}

// AgedUpTo is the newest revision that has made a value which has aged out of the memory; 0: none.
func (s *Store) AgedUpTo() int64 { return s.agedUpTo }

// makeSlim replaces a block by a slim one without these values. A version that a compaction has
// hidden meanwhile keeps its value: views in use may read it, and nobody would give back its slot.
func (s *Store) makeSlim(blockID uint32, values []agingValue, pieces []Piece) {
	s.stopAging(blockID)
	if s.openBlock == blockID {
		s.openBlock = 0
	}
	b := &s.blockStates[blockID]
	growth, versions := 0, 0
	for _, a := range values {
		if v := a.version; !v.isHidden() {
			growth += len(a.external) - v.words()
			b.replaced -= v.words()
		}
	}
	for v, _, next := b.at(0); v != nil; v, _, next = b.at(next) {
		versions++
	}
	slim := &slimBlock{words: make([]uint64, b.filled+growth), index: make([]slimIndexEntry, 0, versions)}
	filled, i := 0, 0
	for v, word, next := b.at(0); v != nil; v, word, next = b.at(next) {
		dst := versionAt(&slim.words[0], filled)
		written := i < len(values) && values[i].version == v
		if written && !v.isHidden() {
			copy(slim.words[filled:], values[i].external)
			dst.copyChainFrom(v)
			handle, main := dst.handle(), dst.Main()
			loc := valueLocation{piece: pieces[i], size: handle.size, chain: v.chain(), main: main}
			handle.slot = s.external.add(loc)
			s.agedUpTo = max(s.agedUpTo, main)
		} else {
			copy(slim.words[filled:], v.rawWords())
		}
		if written {
			i++
		}
		slim.index = append(slim.index, slimIndexEntry{uint16(word), uint16(filled)})
		filled += dst.words()
	}
	s.installSlim(blockID, slim, b.live+growth)
}

// RecountAging is how many bytes the blocks take that are mostly replaced values which may leave.
// It looks at all versions, and relies on no running sum.
func (s *Store) RecountAging() (bytes int64) {
	for blockID := range s.blockStates {
		b, replaced := &s.blockStates[blockID], 0
		for v, word, next := b.at(0); v != nil; v, word, next = b.at(next) {
			if s.canAgeOut(versionPtr(blockID)<<32|word, v) {
				replaced += v.words()
			}
		}
		if !b.evacuating && 2*replaced >= b.filled {
			bytes += int64(len(b.words)) * 8
		}
	}
	return bytes
}
