package store

import (
	"math"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
)

// A slot holds the location of an external key-value. While the value is in memory, the slot points
// to a valueLocation. Once it is only in a file, the slot has a record of 48 bytes (record.go).
// That is too much for small values. So a key-value that is already in a file when it gets its slot
// has a shortRecord of 20 bytes instead, until its location changes.

const slotsPerPage = 128

// FirstSlot is the lowest slot number. The first page stays empty, so that 0 means no slot.
const FirstSlot = slotsPerPage

// slotPage holds consecutive slots.
type slotPage struct {
	pointers     atomic.Pointer[pointerPage] // nil until a slot needs one
	shortRecords *shortRecordPage            // nil in a regular page
	// records is nil if the page has short records, or no slot has needed a record since it was
	// empty.
	records atomic.Pointer[recordPage]
	cache   atomic.Pointer[cachePage] // nil until a value is cached
	// used counts the allocated slots of a regular page. Only the writer uses it.
	used int
}

type pointerPage [slotsPerPage]atomic.Pointer[valueLocation]

// shortRecordPage has the locations of a page's slots that have no pointer. These slots are not
// reused; the page is freed with the last one.
type shortRecordPage struct {
	records   [slotsPerPage]shortRecord
	filled    atomic.Uint32 // the number of readable records
	freed     uint32        // only for the writer
	firstSeq  uint64
	firstMain int64
}

// shortRecord is a valueLocation with small numbers, for a file-only value that is not a delta.
type shortRecord struct {
	file, offset, chain uint32
	mainDelta           int32 // relative to firstMain
	bytes, size         uint16
}

// freedShortRecord is the pointer of a freed slot in a page with short records.
var freedShortRecord = new(valueLocation)

// slotRef refers to a slot in its page.
type slotRef struct {
	page *slotPage
	i    uint32
}

func (ext *externalValues) slot(slot uint32) slotRef {
	return slotRef{ext.pages.at(slot / slotsPerPage), slot % slotsPerPage}
}

// Load returns the slot's location, or nil if it is free. It allocates a new one for each decoded
// record, so compare seq and not pointers; see externalValues.isAt.
func (s slotRef) Load() *valueLocation { return s.loadInto(new(valueLocation)) }

// pointer returns the location that the slot points to, or nil.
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

// loadInto is like Load without an allocation: it decodes a record into scratch.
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
		extent: Extent{File: r.file, Bytes: uint32(r.bytes), Offset: int64(r.offset)},
		size:   uint32(r.size), chain: r.chain, main: page.firstMain + int64(r.mainDelta),
		seq: page.firstSeq + uint64(s.i),
	}
	return scratch
}

// Store sets the slot's pointer. Only the writer may call it.
func (s slotRef) Store(loc *valueLocation) {
	if s.page.pointers.Load() == nil {
		s.page.pointers.Store(new(pointerPage))
	}
	s.page.pointers.Load()[s.i].Store(loc)
}

// store sets a slot to loc, as a record if possible.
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

// setPointer sets a slot's pointer, and updates the counters.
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

// isAt reports whether loc is still the slot's location.
func (ext *externalValues) isAt(slot uint32, loc *valueLocation) bool {
	return ext.isCurrent(locationID{slot, loc.seq})
}

// newPage returns the first slot of a new page.
func (ext *externalValues) newPage(shortRecords *shortRecordPage) uint32 {
	if ext.pages.len() == 0 {
		ext.pages.set(0, new(slotPage)) // reserves slot 0
	}
	number := uint32(ext.pages.len())
	if last := len(ext.freePages) - 1; last >= 0 {
		number = ext.freePages[last]
		ext.freePages = ext.freePages[:last]
	}
	ext.pages.set(number, &slotPage{shortRecords: shortRecords})
	return number * slotsPerPage
}

// newSlot allocates a slot in a regular page.
func (ext *externalValues) newSlot() (slot uint32) {
	if last := len(ext.freeSlots) - 1; last >= 0 {
		slot = ext.freeSlots[last]
		ext.freeSlots = ext.freeSlots[:last]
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

// addShortRecord stores loc as a short record, and returns its slot, or 0 if loc does not fit.
func (ext *externalValues) addShortRecord(loc *valueLocation) uint32 {
	p := loc.extent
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

var markShortRecordFreed = mark.Rare("a value's slot with a short record is freed")

// free frees a slot.
func (ext *externalValues) free(slot uint32) {
	ext.evict(slot)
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
	page.freed++
	if page.freed == slotsPerPage {
		ext.pages.set(slot/slotsPerPage, new(slotPage))
		ext.shortRecordPages--
		ext.pointerPages--
		ext.freePages = append(ext.freePages, slot/slotsPerPage)
	}
}
