package store

import (
	"github.com/detcd/detcd/interleave/atomic"
)

// place says where a version is kept: the number of its block in the upper half, the word of 8 bytes in the block where it begins in the lower. 0 is no place, as no block has the
// number 0. A place stands where a pointer would have to be looked at by the garbage collector.
type place int64

func (p place) block() uint32 { return uint32(p >> 32) }

// Sizes of blocks, in words. A block is a part of what there is already, so that a small store stays small. What takes more than a part of a block has one of its own.
const (
	blockMin  = 4 << 10 / 8
	blockMax  = 256 << 10 / 8
	blockPart = 16 // a block is this part of the store
	ownPart   = 8
)

// sparseAt is how many quarters of a block must be in use. If it is less, what is left moves to another block.
const sparseAt = 3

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
	blocks shelf[uint64]    // the first word of each block, by its number; nil where it is slim
	slims  shelf[slimBlock] // by the same numbers
	heads  shelf[headPage]  // the place of the newest version of each chain
	values outsiders
	// oldest is the target of the last compaction pass that has begun: see Towards.
	oldest atomic.Int64

	// What follows is the machine's alone.
	log    Log
	kept   []blockUse // by number
	open   uint32     // the block that new versions go to; 0: none yet
	words  int        // of all blocks
	chains uint32     // numbers given out so far; 0 is none
	// spareBlocks and spareChains are numbers that can be given out again.
	spareBlocks, spareChains []uint32
	sparse                   []uint32    // blocks to be evacuated
	reached                  blockCursor // up to where the first of sparse is evacuated
	retired                  Retired
	aging                    []uint32 // blocks whose replaced values may leave, oldest first
	agingWords               int      // of these
	agedAtOnce               int      // how many values were found last time: as many are expected
	agedUpTo                 int64    // the newest revision whose value has left so
	// lastLinked has each chain's newest version with links, while the event log has that. Finding it
	// through the chain would take LinkEvery cache misses.
	lastLinked map[uint32]link
	// mostLinked is the largest size that this map has had.
	mostLinked int
}

// blockUse is what the machine knows of a block, in words.
type blockUse struct {
	words  []uint64
	filled int
	live   int // of versions to which a chain or the event log leads
	events int // versions that the event log has
	queued bool
	small  bool // there are values that leave once the store is crowded
	// replaced is the part of the block that is replaced versions whose values may leave.
	replaced int
	aging    bool
	slim     *slimBlock // nil: versions lie at the words of their places
}

// Retired is what the store has given up, and keeps for views in use. A view holds what was retired
// before it, for CheckValues.
type Retired []retiree

// retiree is a block, a chain or a slot of a value that views in use may still lead to.
type retiree struct {
	view               uint64 // the first view that does not
	block, chain, slot uint32
}

// New returns an empty store that keeps all values in its blocks.
func New() *Store {
	s := &Store{kept: make([]blockUse, 1), lastLinked: map[uint32]link{}}
	s.log.store = s
	s.blocks.set(0, nil)
	s.slims.set(0, nil)
	return s
}

// shelf is a growing array that other goroutines read while the machine fills it.
type shelf[T any] struct {
	rows atomic.Pointer[[]atomic.Pointer[T]]
}

func (s *shelf[T]) at(i uint32) *T { return (*s.rows.Load())[i].Load() }

func (s *shelf[T]) len() int {
	if all := s.rows.Load(); all != nil {
		return len(*all)
	}
	return 0
}

// set fills the next place, or one that is there.
func (s *shelf[T]) set(i uint32, row *T) {
	var rows []atomic.Pointer[T]
	if all := s.rows.Load(); all != nil {
		rows = *all
	}
	if int(i) < len(rows) {
		rows[i].Store(row)
		return
	}
	grown := append(rows, atomic.Pointer[T]{})
	grown[i].Store(row)
	s.rows.Store(&grown)
}

// version returns what is kept at a place; nil at none.
func (s *Store) version(p place) *Version {
	if p <= 0 {
		return nil
	}
	if block := s.blocks.at(p.block()); block != nil {
		return versionAt(block, int(uint32(p)))
	}
	return s.slims.at(p.block()).version(uint16(p))
}

// Newest returns the newest version of a chain.
func (s *Store) Newest(chain uint32) *Version { return s.version(s.newestAt(chain)) }

func (s *Store) newestAt(chain uint32) place {
	return place(s.heads.at(chain / chainsPerPage)[chain%chainsPerPage].Load())
}

func (s *Store) setNewest(chain uint32, p place) {
	s.heads.at(chain / chainsPerPage)[chain%chainsPerPage].Store(int64(p))
}

// Put stores the newest version of a chain, and makes it the next event of the log. sub is its
// number among the changes of its transaction. compacted is the machine's compacted revision.
func (s *Store) Put(chain uint32, sub int32, by Signature, f *KeyValue, compacted int64) *Version {
	p, v := s.enter(chain, sub, by, f, nil, false)
	s.replacedBy(chain, v, f.Mod)
	s.link(chain, p, v, compacted)
	return v
}

// link makes what lies at p the newest version of a chain, and an event of the log.
func (s *Store) link(chain uint32, p place, v *Version, compacted int64) {
	v.setChain(chain)
	s.push(p, v, compacted)
	s.log.append(p)
	s.logged(p)
}

// push makes the version at p, which is not read by anybody yet, the newest of its chain. Nothing
// that was made at revision compacted or before is read any more by who will see it.
func (s *Store) push(p place, v *Version, compacted int64) {
	chain := v.chain()
	if was := s.newestAt(chain); was != 0 {
		old := s.version(was)
		s.replacedIn(was, old)
		if v.isLinked() {
			v.setBefore(was, 0)
			s.connect(p, v, compacted)
		} else {
			v.setBefore(was, old.sinceLinks()+1)
		}
	}
	s.setNewest(chain, p)
}

// Before returns the version before v; nil if there is none, or none that can be read any more.
func (s *Store) Before(v *Version) *Version { return s.version(v.before()) }

// KeyOf is a chain's key.
func (s *Store) KeyOf(chain uint32) []byte { return s.Newest(chain).Key() }

// At returns the version that a reader at revision rev sees, or nil where the key did not exist.
func (s *Store) At(chain uint32, rev int64) *Version {
	v, _ := s.Seen(s.Newest(chain), rev)
	return v
}

// Seen is At for a chain whose newest version is at hand. It says also how many versions it has passed.
func (s *Store) Seen(newest *Version, rev int64) (v *Version, passed int) {
	for v = newest; v != nil; v = s.Towards(v, rev) {
		if main, deletion := v.Made(); main <= rev {
			if deletion {
				return nil, passed
			}
			return v, passed
		}
		passed++
	}
	return nil, passed
}

// AsOf returns what a chain has at a revision, also a deletion, and the revision that made it.
func (s *Store) AsOf(newest *Version, rev int64) (v *Version, main int64, deletion bool) {
	for v = newest; ; v = s.Towards(v, rev) {
		if main, deletion = v.Made(); main <= rev {
			return v, main, deletion
		}
	}
}

// NewChain returns the number of a chain that is empty.
func (s *Store) NewChain() uint32 {
	if last := len(s.spareChains) - 1; last >= 0 {
		chain := s.spareChains[last]
		s.spareChains = s.spareChains[:last]
		s.setNewest(chain, 0)
		return chain
	}
	s.chains++
	if s.chains == 1 || s.chains%chainsPerPage == 0 {
		s.heads.set(s.chains/chainsPerPage, new(headPage))
	}
	return s.chains
}

// formOf is the form of the next version of a chain.
func (s *Store) formOf(chain uint32, number int32, by Signature) form {
	f := form{number: number, signature: by}
	if newest := s.Newest(chain); newest != nil {
		f.later, f.linked = true, newest.sinceLinks() == LinkEvery-1
	}
	return f
}

// room finds a place for a version with an encoded key-value of so many bytes. Nothing leads there yet.
func (s *Store) room(kvBytes int, f form) (place, *Version) {
	need := f.words(kvBytes)
	number := s.open
	if b := &s.kept[number]; b.filled+need > len(b.words) {
		size := min(max(s.words/blockPart, blockMin), blockMax)
		if need > size/ownPart {
			number = s.newBlock(need)
		} else {
			number = s.newBlock(size)
			was := s.open
			s.open = number
			s.consider(was)
		}
	}
	b := &s.kept[number]
	p := place(number)<<32 | place(b.filled)
	v := versionAt(&b.words[0], b.filled)
	v.begin(kvBytes, &f)
	b.filled += need
	b.live += need
	return p, v
}

func (s *Store) newBlock(words int) uint32 {
	b := blockUse{words: make([]uint64, words)}
	s.words += words
	number := uint32(len(s.kept))
	if last := len(s.spareBlocks) - 1; last >= 0 {
		number = s.spareBlocks[last]
		s.spareBlocks = s.spareBlocks[:last]
		s.kept[number] = b
	} else {
		s.kept = append(s.kept, b)
	}
	s.slims.set(number, nil)
	s.blocks.set(number, &b.words[0])
	return number
}

// logged notes that the event log has the version at p.
func (s *Store) logged(p place) { s.kept[p.block()].events++ }
