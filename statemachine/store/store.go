package store

import (
	"github.com/detcd/detcd/internal/interleave/atomic"
)

// versionPtr is a pointer to a version that the garbage collector need not scan. The upper half is
// the block's id, and the lower half the offset in 8-byte words. 0 is nil, as no block has id 0.
type versionPtr int64

func (p versionPtr) block() uint32 { return uint32(p >> 32) }

// Block sizes, in words. A new block is a fraction of the store's size, so a small store stays
// small. A version above 1/ownBlockDivisor of that gets its own block, unless it fits the open one.
const (
	minBlockWords    = 4 << 10 / 8
	maxBlockWords    = 256 << 10 / 8
	blockSizeDivisor = 16
	ownBlockDivisor  = 8
)

// A block is evacuated when fewer than minLiveQuarters quarters of it are live.
const minLiveQuarters = 3

const chainsPerPage = 256

// headPage holds the pointer to each chain's newest version.
type headPage [chainsPerPage]atomic.Int64

// Store holds all versions, in pointer-free blocks that the garbage collector never scans, and
// frees as a whole. A version moves only in Evacuate, and never while it is in the event log.
// Blocks are on Go's heap: with off-heap memory, a late read of a view would crash.
//
// Views read the store while the writer changes it. Everything that a view references stays in
// place until the view is released; see Retired.
type Store struct {
	blocks     atomicArray[uint64]    // each block's first word, by id; nil if slim
	slimBlocks atomicArray[slimBlock] // by id
	heads      atomicArray[headPage]
	external   externalValues
	// compactTarget is the target of the last compaction pass that has begun; see Towards.
	compactTarget atomic.Int64

	// Only the writer uses the remaining fields.
	log         Log
	blockStates []blockState // by id
	openBlock   uint32       // receives new versions; 0 if none yet
	totalWords  int          // of all blocks
	lastChain   uint32       // the highest id so far; ids start at 1
	// freeBlocks and freeChains are reusable ids.
	freeBlocks, freeChains []uint32
	evacuationQueue        []uint32    // block ids
	evacuationCursor       blockCursor // in evacuationQueue[0]
	retired                Retired
	agingQueue             []uint32 // block ids, oldest first
	agingWords             int      // of the blocks in agingQueue
	lastAgingCount         int      // values in the last Aging, as a capacity hint
	agedUpTo               int64    // see AgedUpTo
	// lastLinked holds each chain's newest version with links, while that is in the event log.
	// Finding it through the chain would take LinkEvery cache misses.
	lastLinked map[uint32]skipLink
	// peakLinked is the largest size of lastLinked since it was allocated.
	peakLinked int
}

// blockState is the writer's bookkeeping for a block. Sizes are in words.
type blockState struct {
	words            []uint64
	filled           int
	live             int // size of the versions that a chain or the event log references
	events           int // number of versions in the event log
	evacuating       bool
	hasMovableValues bool // values that become external when over budget
	// replaced is the size of the superseded versions whose values can age.
	replaced int
	aging    bool
	slim     *slimBlock // nil if versions are at their original offsets
}

// Retired lists the items that are kept only for views in use. A view holds those that were retired
// before it, for CheckValues.
type Retired []retiredItem

// retiredItem is a block, a chain or a slot that views in use may still reference.
type retiredItem struct {
	view               uint64 // the first view that does not reference it
	block, chain, slot uint32
}

// New returns an empty store that keeps all values inline.
func New() *Store {
	s := &Store{blockStates: make([]blockState, 1), lastLinked: map[uint32]skipLink{}}
	s.log.store = s
	s.blocks.set(0, nil)
	s.slimBlocks.set(0, nil)
	return s
}

// atomicArray is a growing array with one writer and concurrent readers.
type atomicArray[T any] struct {
	elems atomic.Pointer[[]atomic.Pointer[T]]
}

func (a *atomicArray[T]) at(i uint32) *T { return (*a.elems.Load())[i].Load() }

func (a *atomicArray[T]) len() int {
	if loaded := a.elems.Load(); loaded != nil {
		return len(*loaded)
	}
	return 0
}

// set sets element i, or appends it if i is the length.
func (a *atomicArray[T]) set(i uint32, elem *T) {
	var elems []atomic.Pointer[T]
	if loaded := a.elems.Load(); loaded != nil {
		elems = *loaded
	}
	if int(i) < len(elems) {
		elems[i].Store(elem)
		return
	}
	grown := append(elems, atomic.Pointer[T]{})
	grown[i].Store(elem)
	a.elems.Store(&grown)
}

// version dereferences p. It returns nil for 0.
func (s *Store) version(p versionPtr) *Version {
	if p <= 0 {
		return nil
	}
	if block := s.blocks.at(p.block()); block != nil {
		return versionAt(block, int(uint32(p)))
	}
	return s.slimBlocks.at(p.block()).version(uint16(p))
}

// Newest returns the newest version of a chain.
func (s *Store) Newest(chain uint32) *Version { return s.version(s.newestPtr(chain)) }

func (s *Store) newestPtr(chain uint32) versionPtr {
	return versionPtr(s.heads.at(chain / chainsPerPage)[chain%chainsPerPage].Load())
}

func (s *Store) setNewest(chain uint32, p versionPtr) {
	s.heads.at(chain / chainsPerPage)[chain%chainsPerPage].Store(int64(p))
}

// Put stores a chain's newest version, and appends it to the event log. sub is its sub revision,
// and compacted the current compact revision.
func (s *Store) Put(chain uint32, sub int32, signature Signature, fields *KeyValue, compacted int64) *Version {
	p, v := s.storeVersion(chain, sub, signature, fields, nil, false)
	s.recordReplacement(chain, v, fields.Mod)
	s.pushAndLog(chain, p, v, compacted)
	return v
}

// pushAndLog makes v at p the newest version of a chain, and appends it to the event log.
func (s *Store) pushAndLog(chain uint32, p versionPtr, v *Version, compacted int64) {
	v.setChain(chain)
	s.pushVersion(p, v, compacted)
	s.log.append(p)
	s.retainEvent(p)
}

// pushVersion makes the unpublished version at p its chain's newest. No reader that can see it
// follows a link to a revision at or below compacted.
func (s *Store) pushVersion(p versionPtr, v *Version, compacted int64) {
	chain := v.chain()
	if prevPtr := s.newestPtr(chain); prevPtr != 0 {
		prev := s.version(prevPtr)
		s.countReplaced(prevPtr, prev)
		if v.isLinked() {
			v.setPrev(prevPtr, 0)
			s.setLinks(p, v, compacted)
		} else {
			v.setPrev(prevPtr, prev.sinceLinks()+1)
		}
	}
	s.setNewest(chain, p)
}

// Before returns v's predecessor, or nil if it has no readable one.
func (s *Store) Before(v *Version) *Version { return s.version(v.prevPtr()) }

// KeyOf returns a chain's key.
func (s *Store) KeyOf(chain uint32) []byte { return s.Newest(chain).Key() }

// At returns the version visible at rev, or nil if the key did not exist.
func (s *Store) At(chain uint32, rev int64) *Version {
	v, _ := s.Seen(s.Newest(chain), rev)
	return v
}

// Seen is like At, given the chain's newest version. It also counts the newer versions visited.
func (s *Store) Seen(newest *Version, rev int64) (v *Version, skipped int) {
	for v = newest; v != nil; v = s.Towards(v, rev) {
		if main, tombstone := v.ModRevision(); main <= rev {
			if tombstone {
				return nil, skipped
			}
			return v, skipped
		}
		skipped++
	}
	return nil, skipped
}

// AsOf returns a chain's version or tombstone at rev, and its main revision.
func (s *Store) AsOf(newest *Version, rev int64) (v *Version, main int64, tombstone bool) {
	for v = newest; ; v = s.Towards(v, rev) {
		if main, tombstone = v.ModRevision(); main <= rev {
			return v, main, tombstone
		}
	}
}

// NewChain returns the id of an empty chain.
func (s *Store) NewChain() uint32 {
	if last := len(s.freeChains) - 1; last >= 0 {
		chain := s.freeChains[last]
		s.freeChains = s.freeChains[:last]
		s.setNewest(chain, 0)
		return chain
	}
	s.lastChain++
	if s.lastChain == 1 || s.lastChain%chainsPerPage == 0 {
		s.heads.set(s.lastChain/chainsPerPage, new(headPage))
	}
	return s.lastChain
}

// nextLayout returns the layout of a chain's next version.
func (s *Store) nextLayout(chain uint32, sub int32, signature Signature) versionLayout {
	layout := versionLayout{sub: sub, signature: signature}
	if newest := s.Newest(chain); newest != nil {
		layout.hasPrev, layout.linked = true, newest.sinceLinks() == LinkEvery-1
	}
	return layout
}

// allocate reserves and initializes an unlinked version with a key-value of kvBytes.
func (s *Store) allocate(kvBytes int, layout versionLayout) (versionPtr, *Version) {
	words := layout.words(kvBytes)
	blockID := s.openBlock
	if b := &s.blockStates[blockID]; b.filled+words > len(b.words) {
		size := min(max(s.totalWords/blockSizeDivisor, minBlockWords), maxBlockWords)
		if words > size/ownBlockDivisor {
			blockID = s.newBlock(words)
		} else {
			blockID = s.newBlock(size)
			prevOpen := s.openBlock
			s.openBlock = blockID
			s.maybeQueueEvacuation(prevOpen)
		}
	}
	b := &s.blockStates[blockID]
	p := versionPtr(blockID)<<32 | versionPtr(b.filled)
	v := versionAt(&b.words[0], b.filled)
	v.init(kvBytes, &layout)
	b.filled += words
	b.live += words
	return p, v
}

func (s *Store) newBlock(words int) uint32 {
	b := blockState{words: make([]uint64, words)}
	s.totalWords += words
	blockID := uint32(len(s.blockStates))
	if last := len(s.freeBlocks) - 1; last >= 0 {
		blockID = s.freeBlocks[last]
		s.freeBlocks = s.freeBlocks[:last]
		s.blockStates[blockID] = b
	} else {
		s.blockStates = append(s.blockStates, b)
	}
	s.slimBlocks.set(blockID, nil)
	s.blocks.set(blockID, &b.words[0])
	return blockID
}

// retainEvent records that the event log references the version at p.
func (s *Store) retainEvent(p versionPtr) { s.blockStates[p.block()].events++ }
