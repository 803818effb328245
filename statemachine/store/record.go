package store

import (
	"math"

	"github.com/detcd/detcd/interleave/atomic"
)

// pageRecords has a record for each slot of a page.
type pageRecords [valuesPerPage]record

// record is the form of a held without pointers, for a value that is only in a file. The garbage
// collector would otherwise follow one pointer per stored value in every cycle.
//
// A record is valid while its slot has no pointer to a held. The machine rewrites it only behind
// such a pointer, so a reader that meets a rewrite retries, and never has to wait for the machine.
type record struct {
	// number is held.number, which never repeats. It is noRecord or rewriting if the other fields
	// are invalid.
	number       atomic.Int64
	fileAndBytes atomic.Int64
	offset       atomic.Int64
	sizeAndChain atomic.Int64
	main         atomic.Int64
	// baseAndAge is held.base, and held.baseMain relative to main.
	baseAndAge atomic.Int64
}

// The values of record.number that no held has.
const (
	noRecord  = 0
	rewriting = -1
)

// fitsRecord reports whether a record can stand for h. A delta whose base is still unknown keeps
// its held, which Store.keep completes in place.
func (h *held) fitsRecord() bool {
	if h.base == 0 {
		return h.kv == nil && h.baseMain == 0
	}
	return h.kv == nil && h.baseMain >= h.main && h.baseMain-h.main <= math.MaxUint32
}

// write sets the record to h.
func (r *record) write(h *held) {
	r.number.Store(rewriting)
	r.fileAndBytes.Store(joinHalves(h.piece.File, h.piece.Bytes))
	r.offset.Store(h.piece.Offset)
	r.sizeAndChain.Store(joinHalves(h.size, h.chain))
	r.main.Store(h.main)
	r.baseAndAge.Store(joinHalves(h.base, uint32(h.baseMain-h.main)))
	r.number.Store(int64(h.number))
}

// read sets h to the record, whose number the caller has loaded. It reports false if the record
// was rewritten meanwhile.
func (r *record) read(number int64, h *held) bool {
	*h = held{number: uint64(number), main: r.main.Load()}
	h.piece.File, h.piece.Bytes = splitHalves(r.fileAndBytes.Load())
	h.piece.Offset = r.offset.Load()
	h.size, h.chain = splitHalves(r.sizeAndChain.Load())
	if base, age := splitHalves(r.baseAndAge.Load()); base != 0 {
		h.base = base
		h.baseMain = h.main + int64(age)
	}
	return number != rewriting && r.number.Load() == number
}

func joinHalves(high, low uint32) int64 { return int64(high)<<32 | int64(low) }

func splitHalves(word int64) (high, low uint32) { return uint32(word >> 32), uint32(word) }
