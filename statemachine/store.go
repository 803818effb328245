package statemachine

import (
	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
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

// store holds all versions. They lie in blocks of memory without pointers: the garbage collector
// frees a block as a whole, and never looks into one. A version never moves while the event log has
// it, and otherwise only as compaction makes room (see evacuate). The blocks are Go's, and not
// memory outside its heap: there, a view that is read too late would crash.
//
// Views read the store while the machine changes it. Whatever a view leads to stays where it is until that view is let go: see retire.
type store struct {
	blocks shelf[uint64]    // the first word of each block, by its number; nil where it is slim
	slims  shelf[slimBlock] // by the same numbers
	heads  shelf[headPage]  // the place of the newest version of each chain
	values outsiders
	sums   atomic.Pointer[usageSums] // belong to the readers
	// oldest is the target of the last compaction pass that has begun: see towards.
	oldest atomic.Int64

	// What follows is the machine's alone.
	kept   []blockUse // by number
	open   uint32     // the block that new versions go to; 0: none yet
	words  int        // of all blocks
	chains uint32     // numbers given out so far; 0 is none
	// spareBlocks and spareChains are numbers that can be given out again.
	spareBlocks, spareChains []uint32
	sparse                   []uint32    // blocks to be evacuated
	reached                  blockCursor // up to where the first of sparse is evacuated
	retired                  []retiree
	aging                    []uint32 // blocks whose replaced values may leave, oldest first
	agingWords               int      // of these
	agedAtOnce               int      // how many values were found last time: as many are expected
	agedUpTo                 int64    // the newest revision whose value has left so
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

// retiree is a block, a chain or a slot of a value that views in use may still lead to.
type retiree struct {
	view               uint64 // the first view that does not
	block, chain, slot uint32
}

func newStore() *store {
	s := &store{kept: make([]blockUse, 1)}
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
func (s *store) version(p place) *version {
	if p <= 0 {
		return nil
	}
	if block := s.blocks.at(p.block()); block != nil {
		return versionAt(block, int(uint32(p)))
	}
	return s.slims.at(p.block()).version(uint16(p))
}

// newest returns the newest version of a chain.
func (s *store) newest(chain uint32) *version { return s.version(s.newestAt(chain)) }

func (s *store) newestAt(chain uint32) place {
	return place(s.heads.at(chain / chainsPerPage)[chain%chainsPerPage].Load())
}

func (s *store) setNewest(chain uint32, p place) {
	s.heads.at(chain / chainsPerPage)[chain%chainsPerPage].Store(int64(p))
}

// push makes the version at p, which is not read by anybody yet, the newest of its chain. Nothing
// that was made at revision compacted or before is read any more by who will see it.
func (s *store) push(p place, v *version, compacted int64) {
	chain := v.chain()
	if was := s.newestAt(chain); was != 0 {
		old := s.version(was)
		s.replacedIn(was, old)
		if v.isLinked() {
			v.setBefore(was, 0)
			s.connect(v, compacted)
		} else {
			v.setBefore(was, old.sinceLinks()+1)
		}
	}
	s.setNewest(chain, p)
}

// before returns the version before v; nil if there is none, or none that can be read any more.
func (s *store) before(v *version) *version { return s.version(v.before()) }

// keyOf is a chain's key.
func (s *store) keyOf(chain uint32) []byte { return s.newest(chain).key() }

// at returns the version that a reader at revision rev sees, or nil where the key did not exist.
func (s *store) at(chain uint32, rev int64) *version {
	v, _ := s.seen(s.newest(chain), rev)
	return v
}

// seen is at for a chain whose newest version is at hand. It says also how many versions it has passed.
func (s *store) seen(newest *version, rev int64) (v *version, passed int) {
	for v = newest; v != nil; v = s.towards(v, rev) {
		if main, deletion := v.made(); main <= rev {
			if deletion {
				return nil, passed
			}
			return v, passed
		}
		passed++
	}
	return nil, passed
}

// newChain returns the number of a chain that is empty.
func (s *store) newChain() uint32 {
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
func (s *store) formOf(chain uint32, number int32, by signature) form {
	f := form{number: number, signature: by}
	if newest := s.newest(chain); newest != nil {
		f.later, f.linked = true, newest.sinceLinks() == linkEvery-1
	}
	return f
}

// room finds a place for a version with an encoded key-value of so many bytes. Nothing leads there yet.
func (s *store) room(kvBytes int, f form) (place, *version) {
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

func (s *store) newBlock(words int) uint32 {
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
func (s *store) logged(p place) { s.kept[p.block()].events++ }

// unlogged notes that the event log has given up the version at p.
func (s *store) unlogged(p place) {
	s.kept[p.block()].events--
	s.consider(p.block())
}

// drop notes that nothing leads to the version at p any more, but for views in use. next is the
// first view that does not.
func (s *store) drop(p place, next uint64) {
	v := s.version(p)
	if o := v.outline(); o != nil {
		s.retired = append(s.retired, retiree{view: next, slot: o.slot})
	}
	v.hide()
	s.kept[p.block()].live -= v.words()
	s.consider(p.block())
}

// consider queues a block that is worth evacuating.
func (s *store) consider(number uint32) {
	b := &s.kept[number]
	if number != s.open && b.events == 0 && !b.queued && (b.live*4 < len(b.words)*sparseAt || b.small && s.crowded()) {
		b.queued = true
		s.endAging(number)
		s.sparse = append(s.sparse, number)
	}
}

var markEvacuated = mark.New("versions move out of a block that is nearly empty")

// evacuate moves versions out of the blocks that are nearly empty, and retires these. It looks at budget versions at most, and returns what is left of that. next is the first view
// that does not lead to what is retired now.
func (s *store) evacuate(budget int, next uint64) int {
	for ; budget > 0 && len(s.sparse) > 0; budget-- {
		number := s.sparse[0]
		b := s.kept[number]
		if b.live == 0 {
			s.sparse, s.reached = s.sparse[1:], 0
			markEvacuated.Hit()
			s.retired = append(s.retired, retiree{view: next, block: number})
			continue
		}
		v, word, after := b.at(s.reached)
		if !v.hidden() {
			s.move(place(number)<<32|word, v)
		}
		s.reached = after
	}
	return budget
}

// move copies a version, the oldest of its chain, to another place, and has its chain lead there. Who is on the way to the old place finds the same there.
func (s *store) move(from place, v *version) {
	after := s.newest(v.chain())
	if after != v {
		for main := v.main(); after.before() != from; {
			after = s.towardsKept(after, main)
		}
	}
	to, copied := s.copyOf(v)
	copied.setChain(v.chain())
	if after == v {
		s.setNewest(v.chain(), to)
	} else {
		after.setBefore(to, after.sinceLinks())
		s.replacedIn(to, copied)
	}
	v.hide()
	s.kept[from.block()].live -= v.words()
}

// copyOf stores a version once more, as the first of its chain: there is none before it any more.
func (s *store) copyOf(v *version) (place, *version) {
	first := form{number: v.number(), signature: v.signature()}
	if o := v.outline(); o != nil {
		first.outlined = true
		p, copied := s.room(v.kvSize(), first)
		copy(copied.kv(), v.kv())
		*copied.outline() = *o
		return p, copied
	}
	f := v.fields()
	if s.leaves(len(f.value)) {
		return s.enterOutside(v.chain(), first, &f, v.kv())
	}
	return s.enterInside(first, &f, v.kv())
}

// retireChain gives up a chain. Views in use may still lead to it.
func (s *store) retireChain(chain uint32, next uint64) {
	s.retired = append(s.retired, retiree{view: next, chain: chain})
}

// release gives back what was retired before the oldest view in use was published.
func (s *store) release(oldest uint64) {
	n := 0
	for ; n < len(s.retired) && s.retired[n].view <= oldest; n++ {
		switch r := s.retired[n]; {
		case r.chain != 0:
			s.spareChains = append(s.spareChains, r.chain)
		case r.slot != 0:
			s.values.release(r.slot)
		default:
			s.words -= len(s.kept[r.block].words)
			s.kept[r.block] = blockUse{}
			s.blocks.set(r.block, nil)
			s.slims.set(r.block, nil)
			s.spareBlocks = append(s.spareBlocks, r.block)
		}
	}
	if s.retired = s.retired[n:]; len(s.retired) == 0 {
		s.retired = nil
	}
}
