package store

import (
	"math"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
)

// A slot says where a key-value lies. Most slots point to a held, which takes some 90 bytes with
// the pointer. That is too much for small values. So a key-value that is in the files when it gets
// its slot has a brief of 20 bytes instead, until something about it changes.

// valuesPerPage is how many slots one page has.
const valuesPerPage = 128

// FirstSlot is the lowest number that a slot has. The first page stays empty, so that 0 is no slot.
const FirstSlot = valuesPerPage

// valuePage has the slots of consecutive numbers.
type valuePage struct {
	helds  atomic.Pointer[pageHelds] // nil: no slot has one yet
	briefs *pageBriefs               // nil: no slot has one
}

type pageHelds [valuesPerPage]atomic.Pointer[held]

// pageBriefs count where a slot has no held. Such a slot is used once. The page is given back when
// all of its slots are.
type pageBriefs struct {
	of     [valuesPerPage]brief
	filled atomic.Uint32 // so many of them can be read
	freed  uint32        // slots that were given back; the machine's alone
	number uint64        // held.number of the first
	main   int64         // of the first
}

// brief is a held without a base and without a copy in memory, whose numbers are small.
type brief struct {
	file, offset, chain uint32
	main                int32 // after pageBriefs.main
	bytes, size         uint16
}

// freedBrief is the held of a slot whose brief counts no more.
var freedBrief = new(held)

// slotAt is a slot in its page.
type slotAt struct {
	page *valuePage
	i    uint32
}

func (o *outsiders) at(slot uint32) slotAt {
	return slotAt{o.pages.at(slot / valuesPerPage), slot % valuesPerPage}
}

// Load returns nil where the slot is free. Of a brief it makes a new held each time, so compare
// numbers and not pointers: see outsiders.holds.
func (s slotAt) Load() *held { return s.loadWith(nil) }

// loadWith is Load for who looks at many slots: of a brief it makes the held in scratch.
func (s slotAt) loadWith(scratch *held) *held {
	if helds := s.page.helds.Load(); helds != nil {
		if h := helds[s.i].Load(); h == freedBrief {
			return nil
		} else if h != nil {
			return h
		}
	}
	all := s.page.briefs
	if all == nil || s.i >= all.filled.Load() {
		return nil
	}
	if scratch == nil {
		scratch = new(held)
	}
	b := &all.of[s.i]
	*scratch = held{
		piece: Piece{File: b.file, Bytes: uint32(b.bytes), Offset: int64(b.offset)},
		size:  uint32(b.size), chain: b.chain, main: all.main + int64(b.main),
		number: all.number + uint64(s.i),
	}
	return scratch
}

// Store is the machine's alone.
func (s slotAt) Store(h *held) {
	if s.page.helds.Load() == nil {
		s.page.helds.Store(new(pageHelds))
	}
	s.page.helds.Load()[s.i].Store(h)
}

// holds says whether a key-value still lies where h says.
func (o *outsiders) holds(slot uint32, h *held) bool {
	return o.still(fresh{slot, h.number}) != nil
}

// newPage returns the first slot of a new page.
func (o *outsiders) newPage(briefs *pageBriefs) uint32 {
	if o.pages.len() == 0 {
		o.pages.set(0, new(valuePage)) // no slot has the number 0
	}
	number := uint32(o.pages.len())
	if last := len(o.sparePages) - 1; last >= 0 {
		number, o.sparePages = o.sparePages[last], o.sparePages[:last]
	}
	o.pages.set(number, &valuePage{briefs: briefs})
	return number * valuesPerPage
}

// newSlot returns a free slot without a brief.
func (o *outsiders) newSlot() (slot uint32) {
	if last := len(o.spare) - 1; last >= 0 {
		slot, o.spare = o.spare[last], o.spare[:last]
		return slot
	}
	if o.nextSlot%valuesPerPage == 0 {
		o.nextSlot = o.newPage(nil)
	}
	o.nextSlot++
	return o.nextSlot - 1
}

// addBrief returns a slot whose brief says what h does; 0: no brief can.
func (o *outsiders) addBrief(h *held) uint32 {
	p := h.piece
	if h.kv != nil || h.baseMain != 0 || p.Offset > math.MaxUint32 ||
		max(p.Bytes, h.size) > math.MaxUint16 {
		return 0
	}
	if o.nextBrief%valuesPerPage == 0 {
		o.nextBrief = o.newPage(&pageBriefs{number: o.numbers + 1, main: h.main})
		o.numbers += valuesPerPage
		o.briefPages++
	}
	at := o.at(o.nextBrief)
	all := at.page.briefs
	main := h.main - all.main
	if main != int64(int32(main)) {
		return 0
	}
	all.of[at.i] = brief{
		file: p.File, offset: uint32(p.Offset), chain: h.chain, main: int32(main),
		bytes: uint16(p.Bytes), size: uint16(h.size),
	}
	all.filled.Store(at.i + 1)
	o.nextBrief++
	return o.nextBrief - 1
}

var markBriefFreed = mark.Rare("a value is given up that got its slot when it was in a file")

// free gives back a slot.
func (o *outsiders) free(slot uint32) {
	at := o.at(slot)
	all := at.page.briefs
	if all == nil {
		at.Store(nil)
		o.spare = append(o.spare, slot)
		return
	}
	markBriefFreed.Hit()
	at.Store(freedBrief)
	if all.freed++; all.freed == valuesPerPage {
		o.pages.set(slot/valuesPerPage, new(valuePage))
		o.briefPages--
		o.sparePages = append(o.sparePages, slot/valuesPerPage)
	}
}
