package store

import (
	"math"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
)

// A slot says where a key-value lies. While the value is in memory, the slot points to a held. Once
// it is only in a file, the slot has a record of 48 bytes (record.go). That is too much for small
// values. So a key-value that is in the files when it gets its slot has a brief of 20 bytes instead,
// until something about it changes.

// valuesPerPage is how many slots one page has.
const valuesPerPage = 128

// FirstSlot is the lowest number that a slot has. The first page stays empty, so that 0 is no slot.
const FirstSlot = valuesPerPage

// valuePage has the slots of consecutive numbers.
type valuePage struct {
	helds  atomic.Pointer[pageHelds] // nil: no slot has one yet
	briefs *pageBriefs               // nil: no slot has one
	// records is nil if the page has briefs, or if no slot has needed one since the page was empty.
	records atomic.Pointer[pageRecords]
	// used counts the slots in use of a page without briefs. It is the machine's alone.
	used int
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

// Load returns nil where the slot is free. Of a record or a brief it makes a new held each time, so
// compare numbers and not pointers: see outsiders.holds.
func (s slotAt) Load() *held { return s.loadWith(new(held)) }

// pointer returns the held that the slot points to, or nil.
func (s slotAt) pointer() *held {
	if helds := s.page.helds.Load(); helds != nil {
		return helds[s.i].Load()
	}
	return nil
}

// resident returns the key-value if it is in memory, or nil.
func (s slotAt) resident() []byte {
	if h := s.pointer(); h != nil {
		return h.kv
	}
	return nil
}

// loadWith is Load without an allocation: it decodes a record or a brief into scratch.
func (s slotAt) loadWith(scratch *held) *held {
	for {
		switch h := s.pointer(); {
		case h == freedBrief:
			return nil
		case h != nil:
			return h
		case s.page.briefs != nil:
			return s.loadBrief(scratch)
		}
		records := s.page.records.Load()
		if records == nil {
			return nil
		}
		r := &records[s.i]
		number := r.number.Load()
		if number == noRecord {
			return nil
		}
		if r.read(number, scratch) {
			return scratch
		}
	}
}

func (s slotAt) loadBrief(scratch *held) *held {
	all := s.page.briefs
	if s.i >= all.filled.Load() {
		return nil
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

// store sets a slot to h, as a record if possible.
func (o *outsiders) store(slot uint32, h *held) {
	at := o.at(slot)
	o.point(at, h)
	if at.page.briefs != nil || !h.fitsRecord() {
		return
	}
	if at.page.records.Load() == nil {
		at.page.records.Store(new(pageRecords))
		o.recordPages++
	}
	at.page.records.Load()[at.i].write(h)
	o.point(at, nil)
}

// point sets the pointer of a slot, and counts the helds.
func (o *outsiders) point(at slotAt, h *held) {
	if at.pointer() != nil {
		o.helds--
	}
	if at.page.helds.Load() == nil {
		o.pointerPages++
	}
	if h != nil && h != freedBrief {
		o.helds++
	}
	at.Store(h)
}

// holds says whether a key-value still lies where h says.
func (o *outsiders) holds(slot uint32, h *held) bool {
	return o.current(fresh{slot, h.number})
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
	} else {
		if o.nextSlot%valuesPerPage == 0 {
			o.nextSlot = o.newPage(nil)
		}
		slot = o.nextSlot
		o.nextSlot++
	}
	o.at(slot).page.used++
	return slot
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
		at.page.used--
		if records := at.page.records.Load(); records != nil {
			records[at.i].number.Store(noRecord)
			if at.page.used == 0 {
				at.page.records.Store(nil)
				o.recordPages--
			}
		}
		o.point(at, nil)
		o.spare = append(o.spare, slot)
		return
	}
	markBriefFreed.Hit()
	o.point(at, freedBrief)
	if all.freed++; all.freed == valuesPerPage {
		o.pages.set(slot/valuesPerPage, new(valuePage))
		o.briefPages--
		o.pointerPages--
		o.sparePages = append(o.sparePages, slot/valuesPerPage)
	}
}
