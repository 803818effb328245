package statemachine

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
//	turn  Machine.Aging ──> lane  Aging.KeyValues, and the write ──> turn  Machine.Aged

// replacedIn notes that the version at p is not the newest of its key any more.
func (s *store) replacedIn(p place, v *version) {
	if s.ages(v) {
		s.kept[p.block()].replaced += v.words()
		s.considerAging(p.block())
	}
}

// considerAging has a block age if half of it is replaced.
func (s *store) considerAging(number uint32) {
	if b := &s.kept[number]; !b.aging && !b.queued && b.mostlyReplaced() {
		b.aging = true
		s.aging = append(s.aging, number)
		s.agingWords += len(b.words)
	}
}

// ages says whether a version has a value that leaves the memory some time after it is replaced.
func (s *store) ages(v *version) bool {
	from := s.values.AgingFrom
	return from > 0 && v.kvSize() > from && len(v.fields().value) >= from
}

func (b *blockUse) mostlyReplaced() bool { return 2*b.replaced >= b.filled }

// endAging takes a block out of those that age, if it is among them.
func (s *store) endAging(number uint32) {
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
	version  *version
	outlined []uint64 // the version as the slim block will have it
}

// Aging returns the oldest replaced values, until the aging blocks take no more than keep bytes, or
// the blocks of the values take most bytes. Nil: there are none. Call Aged when they are in the
// files; else they will be returned again.
func (m *Machine) Aging(keep, most int64) *Aging {
	s := m.store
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
func (s *store) takeAging(number uint32, a *Aging) bool {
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
func (s *store) mayLeave(p place, v *version) bool {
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
		all[i], v.outlined = v.version.kv(), words[at:]
	}
	return all
}

var (
	markAged       = mark.New("replaced values leave the memory")
	markAgedAgain  = mark.Rare("more replaced values leave a block that is slim already")
	markAgedInVain = mark.Rare("a block is evacuated while its replaced values are being written")
)

// Aged takes notice of where the key-values lie now. They leave the memory.
func (m *Machine) Aged(a *Aging, pieces []Piece) {
	s, values := m.store, a.values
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
func (m *Machine) ageOut() error {
	o := &m.store.values
	if o.WriteAging == nil || !o.mayFile() || int64(m.store.agingWords)*8 <= o.History {
		return nil
	}
	found := m.Aging(o.History/2, AgingAtOnce)
	if found == nil {
		return nil
	}
	pieces, err := o.WriteAging(found)
	switch {
	case err != nil:
		return &writeError{err}
	case pieces == nil:
		o.WriteAging = nil
	default:
		markAgedInBuild.Hit()
		m.Aged(found, pieces)
	}
	return nil
}

// HasAged says whether values have aged out of the memory that were made after the last compaction.
func (m *Machine) HasAged() bool { return m.store.agedUpTo > max(m.compacted, 0) }

// makeSlim replaces a block by a slim one without these values. A version that a compaction has
// hidden meanwhile keeps its value: views in use may read it, and nobody would give back its slot.
func (s *store) makeSlim(number uint32, values []agingValue, pieces []Piece) {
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
			o, main := to.outline(), to.main()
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
