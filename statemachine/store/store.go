package store

import (
	"github.com/detcd/detcd/interleave/atomic"
)

// versionPtr says where a version is kept: the number of its block in the upper half, the word of 8 bytes in the block where it begins in the lower. 0 is no place, as no block has the
// number 0. A place stands where a pointer would have to be looked at by the garbage collector.
type versionPtr int64

func (p versionPtr) block() uint32 { return uint32(p >> 32) }

// Sizes of blocks, in words. A block is a part of what there is already, so that a small store stays small. What takes more than a part of a block has one of its own.
const (
	minBlockWords    = 4 << 10 / 8
	maxBlockWords    = 256 << 10 / 8
	blockSizeDivisor = 16 // a block is this part of the store
	ownBlockDivisor  = 8
)

// minLiveQuarters is how many quarters of a block must be in use. If it is less, what is left moves to another block.
const minLiveQuarters = 3

// chainsPerPage is how many chains one headPage has.
const chainsPerPage = 256

// headPage has, for each chain, the place of its newest version.
type headPage [chainsPerPage]atomic.Int64

// Store holds all versions. They lie in blocks of memory without pointers: the garbage collector
// frees a block as a whole, and never looks into one. A version never moves while the event log has
// it, and otherwise only as compaction makes room (see Evacuate). The blocks are Go's, and not
// memory outside its heap: there, a view that is read too late would crash.
//
// Views read the store while the machine changes it. Whatever a view leads to stays where it is until that view is let go: see Retired.
type Store struct {
	blocks     atomicArray[uint64]    // the first word of each block, by its number; nil where it is slim
	slimBlocks atomicArray[slimBlock] // by the same numbers
	heads      atomicArray[headPage]  // the place of the newest version of each chain
	external   externalValues
	// compactTarget is the target of the last compaction pass that has begun: see Towards.
	compactTarget atomic.Int64

	// What follows is the machine's alone.
	log         Log
	blockStates []blockState // by number
	openBlock   uint32       // the block that new versions go to; 0: none yet
	totalWords  int          // of all blocks
	lastChain   uint32       // numbers given out so far; 0 is none
	// freeBlocks and freeChains are numbers that can be given out again.
	freeBlocks, freeChains []uint32
	evacuationQueue        []uint32    // blocks to be evacuated
	evacuationCursor       blockCursor // up to where the first of sparse is evacuated
	retired                Retired
	agingQueue             []uint32 // blocks whose replaced values may leave, oldest first
	agingWords             int      // of these
	lastAgingCount         int      // how many values were found last time: as many are expected
	agedUpTo               int64    // the newest revision whose value has left so
	// lastLinked has each chain's newest version with links, while the event log has that. Finding it
	// through the chain would take LinkEvery cache misses.
	lastLinked map[uint32]skipLink
	// peakLinked is the largest size that this map has had.
	peakLinked int
}

// blockState is what the machine knows of a block, in words.
type blockState struct {
	words            []uint64
	filled           int
	live             int // of versions to which a chain or the event log leads
	events           int // versions that the event log has
	evacuating       bool
	hasMovableValues bool // there are values that leave once the store is crowded
	// replaced is the part of the block that is replaced versions whose values may leave.
	replaced int
	aging    bool
	slim     *slimBlock // nil: versions lie at the words of their places
}

// Retired is what the store has given up, and keeps for views in use. A view holds what was retired
// before it, for CheckValues.
type Retired []retiredItem

// retiredItem is a block, a chain or a slot of a value that views in use may still lead to.
type retiredItem struct {
	view               uint64 // the first view that does not
	block, chain, slot uint32
}

// New returns an empty store that keeps all values in its blocks.
func New() *Store {
	s := &Store{blockStates: make([]blockState, 1), lastLinked: map[uint32]skipLink{}}
	s.log.store = s
	s.blocks.set(0, nil)
	s.slimBlocks.set(0, nil)
	return s
}

// atomicArray is a growing array that other goroutines read while the machine fills it.
type atomicArray[T any] struct {
	elems atomic.Pointer[[]atomic.Pointer[T]]
}

func (s *atomicArray[T]) at(i uint32) *T { return (*s.elems.Load())[i].Load() }

func (s *atomicArray[T]) len() int {
	if loaded := s.elems.Load(); loaded != nil {
		return len(*loaded)
	}
	return 0
}

// set fills the next place, or one that is there.
func (s *atomicArray[T]) set(i uint32, elem *T) {
	var elems []atomic.Pointer[T]
	if loaded := s.elems.Load(); loaded != nil {
		elems = *loaded
	}
	if int(i) < len(elems) {
		elems[i].Store(elem)
		return
	}
	grown := append(elems, atomic.Pointer[T]{})
	grown[i].Store(elem)
	s.elems.Store(&grown)
}

// version returns what is kept at a place; nil at none.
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

// Put stores the newest version of a chain, and makes it the next event of the log. sub is its
// number among the changes of its transaction. compacted is the machine's compacted revision.
func (s *Store) Put(chain uint32, sub int32, signature Signature, fields *KeyValue, compacted int64) *Version {
	p, v := s.storeVersion(chain, sub, signature, fields, nil, false)
	s.recordReplacement(chain, v, fields.Mod)
	s.pushAndLog(chain, p, v, compacted)
	return v
}

// pushAndLog makes what lies at p the newest version of a chain, and an event of the log.
func (s *Store) pushAndLog(chain uint32, p versionPtr, v *Version, compacted int64) {
	v.setChain(chain)
	s.pushVersion(p, v, compacted)
	s.log.append(p)
	s.retainEvent(p)
}

// pushVersion makes the version at p, which is not read by anybody yet, the newest of its chain. Nothing
// that was made at revision compacted or before is read any more by who will see it.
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

// Before returns the version before v; nil if there is none, or none that can be read any more.
func (s *Store) Before(v *Version) *Version { return s.version(v.prevPtr()) }

// KeyOf is a chain's key.
func (s *Store) KeyOf(chain uint32) []byte { return s.Newest(chain).Key() }

// At returns the version that a reader at revision rev sees, or nil where the key did not exist.
func (s *Store) At(chain uint32, rev int64) *Version {
	v, _ := s.Seen(s.Newest(chain), rev)
	return v
}

// Seen is At for a chain whose newest version is at hand. It says also how many versions it has passed.
func (s *Store) Seen(newest *Version, rev int64) (v *Version, skipped int) {
	for v = newest; v != nil; v = s.Towards(v, rev) {
		if main, tombstone := v.Made(); main <= rev {
			if tombstone {
				return nil, skipped
			}
			return v, skipped
		}
		skipped++
	}
	return nil, skipped
}

// AsOf returns what a chain has at a revision, also a deletion, and the revision that made it.
func (s *Store) AsOf(newest *Version, rev int64) (v *Version, main int64, tombstone bool) {
	for v = newest; ; v = s.Towards(v, rev) {
		if main, tombstone = v.Made(); main <= rev {
			return v, main, tombstone
		}
	}
}

// NewChain returns the number of a chain that is empty.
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

// nextLayout is the form of the next version of a chain.
func (s *Store) nextLayout(chain uint32, sub int32, signature Signature) versionLayout {
	layout := versionLayout{sub: sub, signature: signature}
	if newest := s.Newest(chain); newest != nil {
		layout.hasPrev, layout.linked = true, newest.sinceLinks() == LinkEvery-1
	}
	return layout
}

// allocate finds a place for a version with an encoded key-value of so many bytes. Nothing leads there yet.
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

// retainEvent notes that the event log has the version at p.
func (s *Store) retainEvent(p versionPtr) { s.blockStates[p.block()].events++ }
