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

// slotsPerPage is how many slots one page has.
const slotsPerPage = 128

// FirstSlot is the lowest number that a slot has. The first page stays empty, so that 0 is no slot.
const FirstSlot = slotsPerPage

// slotPage has the slots of consecutive numbers.
type slotPage struct {
	pointers     atomic.Pointer[pointerPage] // nil: no slot has one yet
	shortRecords *shortRecordPage            // nil: no slot has one
	// records is nil if the page has briefs, or if no slot has needed one since the page was empty.
	records atomic.Pointer[recordPage]
	// used counts the slots in use of a page without briefs. It is the machine's alone.
	used int
}

type pointerPage [slotsPerPage]atomic.Pointer[valueLocation]

// shortRecordPage count where a slot has no held. Such a slot is used once. The page is given back when
// all of its slots are.
type shortRecordPage struct {
	records   [slotsPerPage]shortRecord
	filled    atomic.Uint32 // so many of them can be read
	freed     uint32        // slots that were given back; the machine's alone
	firstSeq  uint64        // held.number of the first
	firstMain int64         // of the first
}

// shortRecord is a held without a base and without a copy in memory, whose numbers are small.
type shortRecord struct {
	file, offset, chain uint32
	mainDelta           int32 // after shortRecordPage.main
	bytes, size         uint16
}

// freedShortRecord is the held of a slot whose brief counts no more.
var freedShortRecord = new(valueLocation)

// slotRef is a slot in its page.
type slotRef struct {
	page *slotPage
	i    uint32
}

func (ext *externalValues) slot(slot uint32) slotRef {
	return slotRef{ext.pages.at(slot / slotsPerPage), slot % slotsPerPage}
}

// Load returns nil where the slot is free. Of a record or a brief it makes a new held each time, so
// compare numbers and not pointers: see outsiders.holds.
func (s slotRef) Load() *valueLocation { return s.loadInto(new(valueLocation)) }

// pointer returns the held that the slot points to, or nil.
func (s slotRef) pointer() *valueLocation {
	if pointers := s.page.pointers.Load(); pointers != nil {
		return pointers[s.i].Load()
	}
	return nil
}

// resident returns the key-value if it is in memory, or nil.
func (s slotRef) resident() []byte {
	if loc := s.pointer(); loc != nil {
		return loc.kv
	}
	return nil
}

// loadInto is Load without an allocation: it decodes a record or a brief into scratch.
func (s slotRef) loadInto(scratch *valueLocation) *valueLocation {
	for {
		switch loc := s.pointer(); {
		case loc == freedShortRecord:
			return nil
		case loc != nil:
			return loc
		case s.page.shortRecords != nil:
			return s.loadShortRecord(scratch)
		}
		records := s.page.records.Load()
		if records == nil {
			return nil
		}
		r := &records[s.i]
		seq := r.seq.Load()
		if seq == noRecord {
			return nil
		}
		if r.read(seq, scratch) {
			return scratch
		}
	}
}

func (s slotRef) loadShortRecord(scratch *valueLocation) *valueLocation {
	page := s.page.shortRecords
	if s.i >= page.filled.Load() {
		return nil
	}
	r := &page.records[s.i]
	*scratch = valueLocation{
		piece: Piece{File: r.file, Bytes: uint32(r.bytes), Offset: int64(r.offset)},
		size:  uint32(r.size), chain: r.chain, main: page.firstMain + int64(r.mainDelta),
		seq: page.firstSeq + uint64(s.i),
	}
	return scratch
}

// Store is the machine's alone.
func (s slotRef) Store(loc *valueLocation) {
	if s.page.pointers.Load() == nil {
		s.page.pointers.Store(new(pointerPage))
	}
	s.page.pointers.Load()[s.i].Store(loc)
}

// store sets a slot to h, as a record if possible.
func (ext *externalValues) store(slot uint32, loc *valueLocation) {
	ref := ext.slot(slot)
	ext.setPointer(ref, loc)
	if ref.page.shortRecords != nil || !loc.fitsRecord() {
		return
	}
	if ref.page.records.Load() == nil {
		ref.page.records.Store(new(recordPage))
		ext.recordPages++
	}
	ref.page.records.Load()[ref.i].write(loc)
	ext.setPointer(ref, nil)
}

// setPointer sets the pointer of a slot, and counts the helds.
func (ext *externalValues) setPointer(ref slotRef, loc *valueLocation) {
	if ref.pointer() != nil {
		ext.pointerCount--
	}
	if ref.page.pointers.Load() == nil {
		ext.pointerPages++
	}
	if loc != nil && loc != freedShortRecord {
		ext.pointerCount++
	}
	ref.Store(loc)
}

// isAt says whether a key-value still lies where h says.
func (ext *externalValues) isAt(slot uint32, loc *valueLocation) bool {
	return ext.isCurrent(locationID{slot, loc.seq})
}

// newPage returns the first slot of a new page.
func (ext *externalValues) newPage(shortRecords *shortRecordPage) uint32 {
	if ext.pages.len() == 0 {
		ext.pages.set(0, new(slotPage)) // no slot has the number 0
	}
	number := uint32(ext.pages.len())
	if last := len(ext.freePages) - 1; last >= 0 {
		number, ext.freePages = ext.freePages[last], ext.freePages[:last]
	}
	ext.pages.set(number, &slotPage{shortRecords: shortRecords})
	return number * slotsPerPage
}

// newSlot returns a free slot without a brief.
func (ext *externalValues) newSlot() (slot uint32) {
	if last := len(ext.freeSlots) - 1; last >= 0 {
		slot, ext.freeSlots = ext.freeSlots[last], ext.freeSlots[:last]
	} else {
		if ext.nextSlot%slotsPerPage == 0 {
			ext.nextSlot = ext.newPage(nil)
		}
		slot = ext.nextSlot
		ext.nextSlot++
	}
	ext.slot(slot).page.used++
	return slot
}

// addShortRecord returns a slot whose brief says what h does; 0: no brief can.
func (ext *externalValues) addShortRecord(loc *valueLocation) uint32 {
	p := loc.piece
	if loc.kv != nil || loc.baseMain != 0 || p.Offset > math.MaxUint32 ||
		max(p.Bytes, loc.size) > math.MaxUint16 {
		return 0
	}
	if ext.nextShortSlot%slotsPerPage == 0 {
		ext.nextShortSlot = ext.newPage(&shortRecordPage{firstSeq: ext.lastSeq + 1, firstMain: loc.main})
		ext.lastSeq += slotsPerPage
		ext.shortRecordPages++
	}
	ref := ext.slot(ext.nextShortSlot)
	page := ref.page.shortRecords
	mainDelta := loc.main - page.firstMain
	if mainDelta != int64(int32(mainDelta)) {
		return 0
	}
	page.records[ref.i] = shortRecord{
		file: p.File, offset: uint32(p.Offset), chain: loc.chain, mainDelta: int32(mainDelta),
		bytes: uint16(p.Bytes), size: uint16(loc.size),
	}
	page.filled.Store(ref.i + 1)
	ext.nextShortSlot++
	return ext.nextShortSlot - 1
}

var markShortRecordFreed = mark.Rare("a value is given up that got its slot when it was in a file")

// free gives back a slot.
func (ext *externalValues) free(slot uint32) {
	ref := ext.slot(slot)
	page := ref.page.shortRecords
	if page == nil {
		ref.page.used--
		if records := ref.page.records.Load(); records != nil {
			records[ref.i].seq.Store(noRecord)
			if ref.page.used == 0 {
				ref.page.records.Store(nil)
				ext.recordPages--
			}
		}
		ext.setPointer(ref, nil)
		ext.freeSlots = append(ext.freeSlots, slot)
		return
	}
	markShortRecordFreed.Hit()
	ext.setPointer(ref, freedShortRecord)
	if page.freed++; page.freed == slotsPerPage {
		ext.pages.set(slot/slotsPerPage, new(slotPage))
		ext.shortRecordPages--
		ext.pointerPages--
		ext.freePages = append(ext.freePages, slot/slotsPerPage)
	}
}
