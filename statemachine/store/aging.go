package store

import (
	"math"
	"slices"
	"unsafe"

	"github.com/detcd/detcd/internal/mark"
)

// Superseded versions are rarely read once watchers have received them, so their small values age
// out of memory. A block starts aging when half of it is superseded versions with such values. When
// the aging blocks exceed their limit, the oldest one's values are written to the value files, and
// a slim block (slimblock.go) replaces it. A key's newest version never ages out.
//
//	turn: Store.Aging ──> lane: Aging.KeyValues, write ──> turn: Store.Aged

// countReplaced records that the version at p is no longer its key's newest.
func (s *Store) countReplaced(p versionPtr, v *Version) {
	if s.canAge(v) {
		s.blockStates[p.block()].replaced += v.words()
		s.maybeStartAging(p.block())
	}
}

// maybeStartAging queues a block for aging if half of it is superseded.
func (s *Store) maybeStartAging(blockID uint32) {
	if b := &s.blockStates[blockID]; !b.aging && !b.evacuating && b.mostlyReplaced() {
		b.aging = true
		s.agingQueue = append(s.agingQueue, blockID)
		s.agingWords += len(b.words)
	}
}

// canAge reports whether v's value is inline, and large enough to age out once superseded.
func (s *Store) canAge(v *Version) bool {
	minSize := s.external.AgingFrom
	return minSize > 0 && v.kvSize() > minSize && len(v.Fields().Value) >= minSize
}

func (b *blockState) mostlyReplaced() bool { return 2*b.replaced >= b.filled }

// stopAging removes a block from the aging queue, if it is there.
func (s *Store) stopAging(blockID uint32) {
	if b := &s.blockStates[blockID]; b.aging {
		b.aging = false
		i := slices.Index(s.agingQueue, blockID)
		s.agingQueue = slices.Delete(s.agingQueue, i, i+1)
		s.agingWords -= len(b.words)
	}
}

// AgingAtOnce is the size in bytes of an aging batch. One turn frees a whole batch.
const AgingAtOnce = 1 << 20

// Aging is a batch of superseded values to move from memory to the value files.
type Aging struct {
	blocks []agingBlock
	values []agingValue // of all blocks, in order
}

type agingBlock struct {
	id         uint32
	firstWord  *uint64 // detects reuse of the id
	valueCount int
}

type agingValue struct {
	version  *Version
	external []uint64 // the version as encoded in the slim block
}

// Aging returns the oldest superseded values, or nil. It collects blocks until the remaining aging
// blocks fit in keepBytes, or the batch reaches maxBytes. Call Aged once the values are written;
// until then they are returned again.
func (s *Store) Aging(keepBytes, maxBytes int64) *Aging {
	if int64(s.agingWords)*8 <= keepBytes {
		return nil // the common case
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
	s.lastAgingCount = len(a.values)
	if len(a.values) == 0 {
		return nil
	}
	return a
}

// collectAging adds a block's superseded values to a. It reports false if the block has too few.
func (s *Store) collectAging(blockID uint32, a *Aging) bool {
	b, start := &s.blockStates[blockID], len(a.values)
	if !b.mostlyReplaced() {
		return false // it was still being filled when it was queued
	}
	maxValues := (math.MaxUint16 - len(b.words)) / maxExternalGrowth // see slimIndexEntry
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

// canAgeOut reports whether the version at p is superseded, and its value can age.
func (s *Store) canAgeOut(p versionPtr, v *Version) bool {
	return !v.isHidden() && s.newestPtr(v.chain()) != p && s.canAge(v)
}

// typicalExternalWords estimates the size of a version with a handle.
const typicalExternalWords = 16

// KeyValues returns the key-values to write. It also computes their handles, so call it on a lane.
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
	markAged                = mark.New("superseded values age out of memory")
	markAgedAgain           = mark.Rare("more superseded values age out of a slim block")
	markEvacuatedWhileAging = mark.Rare(
		"a block is evacuated while its superseded values are being written")
)

// Aged records the pieces that a's key-values were written to, and drops them from memory.
func (s *Store) Aged(a *Aging, pieces []Extent) {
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

var markAgedInBuild = mark.Rare("superseded values age out of memory during a restore")

// writeOutAging frees memory during a restore. A peer's snapshot contains all values in full, and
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

// AgedUpTo returns the highest revision whose value has aged out of memory, or 0.
func (s *Store) AgedUpTo() int64 { return s.agedUpTo }

// makeSlim replaces a block with a slim block without these values. A version that a compaction has
// hidden meanwhile keeps its value: views in use may read it, and its slot would never be freed.
func (s *Store) makeSlim(blockID uint32, values []agingValue, pieces []Extent) {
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
			loc := valueLocation{extent: pieces[i], size: handle.size, chain: v.chain(), main: main}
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

// RecountAging returns the bytes of the blocks that qualify for aging. It visits all versions, and
// uses no running sum.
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
