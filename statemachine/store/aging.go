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

// replacedIn notes that the version at p is not the newest of its key any more.
func (s *Store) replacedIn(p place, v *Version) {
	if s.ages(v) {
		s.kept[p.block()].replaced += v.words()
		s.considerAging(p.block())
	}
}

// considerAging has a block age if half of it is replaced.
func (s *Store) considerAging(number uint32) {
	if b := &s.kept[number]; !b.aging && !b.queued && b.mostlyReplaced() {
		b.aging = true
		s.aging = append(s.aging, number)
		s.agingWords += len(b.words)
	}
}

// ages says whether a version has a value that leaves the memory some time after it is replaced.
func (s *Store) ages(v *Version) bool {
	from := s.values.AgingFrom
	return from > 0 && v.kvSize() > from && len(v.Fields().Value) >= from
}

func (b *blockUse) mostlyReplaced() bool { return 2*b.replaced >= b.filled }

// endAging takes a block out of those that age, if it is among them.
func (s *Store) endAging(number uint32) {
	if b := &s.kept[number]; b.aging {
		b.aging = false
		i := slices.Index(s.aging, number)
		s.aging = slices.Delete(s.aging, i, i+1)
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
	number uint32
	first  *uint64 // tells the block from a later one of that number
	values int
}

type agingValue struct {
	version  *Version
	outlined []uint64 // the version as the slim block will have it
}

// Aging returns the oldest replaced values, until the aging blocks take no more than keep bytes, or
// the blocks of the values take most bytes. Nil: there are none. Call Aged when they are in the
// files; else they will be returned again.
func (s *Store) Aging(keep, most int64) *Aging {
	if int64(s.agingWords)*8 <= keep {
		return nil // as in most turns
	}
	a, taken := &Aging{values: make([]agingValue, 0, s.agedAtOnce+s.agedAtOnce/8)}, int64(0)
	for i := 0; i < len(s.aging) && int64(s.agingWords)*8-taken > keep && taken < most; {
		number := s.aging[i]
		if !s.takeAging(number, a) {
			s.endAging(number)
			continue
		}
		taken += int64(len(s.kept[number].words)) * 8
		i++
	}
	if s.agedAtOnce = len(a.values); len(a.values) == 0 {
		return nil
	}
	return a
}

// takeAging adds the replaced values of a block to a. It says false where that is not worth it.
func (s *Store) takeAging(number uint32, a *Aging) bool {
	b, before := &s.kept[number], len(a.values)
	if !b.mostlyReplaced() {
		return false // it was still being filled as it began to age
	}
	room := (math.MaxUint16 - len(b.words)) / outlineGrowth // see shifted
	for v, word, next := b.at(0); v != nil; v, word, next = b.at(next) {
		if len(a.values)-before < room && s.mayLeave(place(number)<<32|word, v) {
			a.values = append(a.values, agingValue{version: v})
		}
	}
	if len(a.values) == before {
		b.replaced = 0 // a compaction has removed them
		return false
	}
	a.blocks = append(a.blocks, agingBlock{number, &b.words[0], len(a.values) - before})
	return true
}

// mayLeave says whether the version at p is replaced, and has a value that ages.
func (s *Store) mayLeave(p place, v *Version) bool {
	return !v.hidden() && s.newestAt(v.chain()) != p && s.ages(v)
}

// outlinedWords is about how many words a version takes as an outline.
const outlinedWords = 16

// KeyValues returns what is to be written. It makes their outlines, so it is work for a lane.
func (a *Aging) KeyValues() [][]byte {
	all := make([][]byte, len(a.values))
	words := make([]uint64, 0, len(a.values)*outlinedWords)
	for i := range a.values {
		v, at := &a.values[i], len(words)
		words = v.version.appendOutlined(words)
		all[i], v.outlined = v.version.KV(), words[at:]
	}
	return all
}

var (
	markAged       = mark.New("replaced values leave the memory")
	markAgedAgain  = mark.Rare("more replaced values leave a block that is slim already")
	markAgedInVain = mark.Rare("a block is evacuated while its replaced values are being written")
)

// Aged takes notice of where the key-values lie now. They leave the memory.
func (s *Store) Aged(a *Aging, pieces []Piece) {
	values := a.values
	for _, was := range a.blocks {
		n := was.values
		if b := &s.kept[was.number]; b.queued || unsafe.SliceData(b.words) != was.first {
			markAgedInVain.Hit()
		} else {
			markAged.Hit()
			markAgedAgain.HitIf(b.slim != nil)
			s.makeSlim(was.number, values[:n], pieces[:n])
		}
		values, pieces = values[n:], pieces[n:]
	}
}

var markAgedInBuild = mark.Rare("replaced values leave the memory while a snapshot is read")

// ageOut makes room while a machine is built. Another member's snapshot has all values whole, and
// may be much larger than the memory that its sender needs.
func (s *Store) ageOut() error {
	o := &s.values
	if o.WriteAging == nil || !o.mayFile() || int64(s.agingWords)*8 <= o.History {
		return nil
	}
	found := s.Aging(o.History/2, AgingAtOnce)
	if found == nil {
		return nil
	}
	pieces, err := o.WriteAging(found)
	switch {
	case err != nil:
		return &WriteError{err}
	case pieces == nil:
		o.WriteAging = nil
	default:
		markAgedInBuild.Hit()
		s.Aged(found, pieces)
	}
	return nil
}

// AgedUpTo is the newest revision that has made a value which has aged out of the memory; 0: none.
func (s *Store) AgedUpTo() int64 { return s.agedUpTo }

// makeSlim replaces a block by a slim one without these values. A version that a compaction has
// hidden meanwhile keeps its value: views in use may read it, and nobody would give back its slot.
func (s *Store) makeSlim(number uint32, values []agingValue, pieces []Piece) {
	s.endAging(number)
	if s.open == number {
		s.open = 0
	}
	b := &s.kept[number]
	grown, versions := 0, 0
	for _, a := range values {
		if v := a.version; !v.hidden() {
			grown += len(a.outlined) - v.words()
			b.replaced -= v.words()
		}
	}
	for v, _, next := b.at(0); v != nil; v, _, next = b.at(next) {
		versions++
	}
	slim := &slimBlock{words: make([]uint64, b.filled+grown), index: make([]shifted, 0, versions)}
	filled, i := 0, 0
	for v, word, next := b.at(0); v != nil; v, word, next = b.at(next) {
		to := versionAt(&slim.words[0], filled)
		written := i < len(values) && values[i].version == v
		if written && !v.hidden() {
			copy(slim.words[filled:], values[i].outlined)
			to.follow(v)
			o, main := to.outline(), to.Main()
			lies := held{piece: pieces[i], size: o.size, chain: v.chain(), main: main}
			o.slot = s.values.add(lies)
			s.agedUpTo = max(s.agedUpTo, main)
		} else {
			copy(slim.words[filled:], v.memory())
		}
		if written {
			i++
		}
		slim.index = append(slim.index, shifted{uint16(word), uint16(filled)})
		filled += to.words()
	}
	s.swap(number, slim, b.live+grown)
}

// RecountAging is how many bytes the blocks take that are mostly replaced values which may leave.
// It looks at all versions, and relies on no running sum.
func (s *Store) RecountAging() (bytes int64) {
	for number := range s.kept {
		b, replaced := &s.kept[number], 0
		for v, word, next := b.at(0); v != nil; v, word, next = b.at(next) {
			if s.mayLeave(place(number)<<32|word, v) {
				replaced += v.words()
			}
		}
		if !b.queued && 2*replaced >= b.filled {
			bytes += int64(len(b.words)) * 8
		}
	}
	return bytes
}
