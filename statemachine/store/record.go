package store

import (
	"math"

	"github.com/detcd/detcd/internal/interleave/atomic"
)

// recordPage has a record for each slot of a page.
type recordPage [slotsPerPage]record

// record is a valueLocation without pointers, for a value that is only in a file. The garbage
// collector would otherwise follow one pointer per stored value in every cycle.
//
// A record is valid while its slot has no pointer. The writer sets the pointer before it rewrites
// the record, so a reader that meets a rewrite retries, and never waits.
type record struct {
	// seq is valueLocation.seq, which never repeats. It is noRecord or rewriting if the other
	// fields are invalid.
	seq          atomic.Int64
	fileAndBytes atomic.Int64
	offset       atomic.Int64
	sizeAndChain atomic.Int64
	main         atomic.Int64
	// baseAndAge holds baseSlot, and baseMain relative to main.
	baseAndAge atomic.Int64
}

// Reserved values of record.seq.
const (
	noRecord  = 0
	rewriting = -1
)

// fitsRecord reports whether a record can represent loc. A delta whose base is still unknown keeps
// its pointer, as Store.storeChange completes it in place.
func (loc *valueLocation) fitsRecord() bool {
	if loc.baseSlot == 0 {
		return loc.kv == nil && loc.baseMain == 0
	}
	return loc.kv == nil && loc.baseMain >= loc.main && loc.baseMain-loc.main <= math.MaxUint32
}

// write sets the record to loc.
func (r *record) write(loc *valueLocation) {
	r.seq.Store(rewriting)
	r.fileAndBytes.Store(joinHalves(loc.extent.File, loc.extent.Bytes))
	r.offset.Store(loc.extent.Offset)
	r.sizeAndChain.Store(joinHalves(loc.size, loc.chain))
	r.main.Store(loc.main)
	r.baseAndAge.Store(joinHalves(loc.baseSlot, uint32(loc.baseMain-loc.main)))
	r.seq.Store(int64(loc.seq))
}

// read sets loc to the record, whose seq the caller has loaded. It reports false if the record was
// rewritten meanwhile.
func (r *record) read(seq int64, loc *valueLocation) bool {
	*loc = valueLocation{seq: uint64(seq), main: r.main.Load()}
	loc.extent.File, loc.extent.Bytes = splitHalves(r.fileAndBytes.Load())
	loc.extent.Offset = r.offset.Load()
	loc.size, loc.chain = splitHalves(r.sizeAndChain.Load())
	if base, age := splitHalves(r.baseAndAge.Load()); base != 0 {
		loc.baseSlot = base
		loc.baseMain = loc.main + int64(age)
	}
	return seq != rewriting && r.seq.Load() == seq
}

func joinHalves(high, low uint32) int64 { return int64(high)<<32 | int64(low) }

func splitHalves(word int64) (high, low uint32) { return uint32(word >> 32), uint32(word) }
