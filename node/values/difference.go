package values

import (
	"encoding/binary"
	"errors"
	"math/bits"
)

// A difference says how a value is made of another one, the base. It is a sequence of steps:
//
//	inserted (uvarint), as many bytes, copied (uvarint), moved (varint; not after copied = 0)
//
// The inserted bytes come next in the value, and then as many as copied says, out of the base.
// These begin as many bytes behind the end of the last copy as were inserted, and moved bytes
// further. So moved is 0 where bytes were replaced by as many others, as most changes of a status
// do.

const (
	wordBytes            = 8  // what two values have in common and is shorter is not worth a step
	literalsBeforeSearch = 16 // bytes that are inserted before other parts of the base are searched
	indexBits            = 16 // of the largest index, which has 256 KiB
)

var errInvalidDelta = errors.New("values: invalid delta")

// deltaEncoder makes differences. It keeps its memory for the next one.
type deltaEncoder struct {
	index []uint32 // by a word's hash: where a word is in the base, plus 1
	shift int      // makes a place in the index of a hash
}

// append appends the difference of a value from a base. If that takes more than limit bytes, it
// gives up: fits is false, and what it has appended is of no use.
func (d *deltaEncoder) append(dst, value, base []byte, limit int) (_ []byte, fits bool) {
	limit += len(dst)
	pos, encoded := 0, 0 // in the value; there are steps for all before done
	displacement := 0    // what is at x in the value was last found at x+moved in the base
	indexed := false
	for pos+wordBytes <= len(value) && len(dst)+pos-encoded <= limit {
		word := order.Uint64(value[pos:])
		basePos := pos + displacement
		if !hasWordAt(base, basePos, word) {
			if pos-encoded < literalsBeforeSearch {
				pos++
				continue
			}
			if !indexed {
				d.buildIndex(base)
				indexed = true
			}
			if basePos = int(d.index[d.bucket(word)]) - 1; !hasWordAt(base, basePos, word) {
				pos++
				continue
			}
		}
		for pos > encoded && basePos > 0 && value[pos-1] == base[basePos-1] {
			pos, basePos = pos-1, basePos-1
		}
		n := commonPrefixLen(value[pos:], base[basePos:])
		dst = appendOp(dst, value[encoded:pos], n, basePos-pos-displacement)
		displacement = basePos - pos
		pos += n
		encoded = pos
	}
	if len(dst)+len(value)-encoded > limit {
		return dst, false
	}
	if encoded < len(value) {
		dst = appendOp(dst, value[encoded:], 0, 0)
	}
	return dst, len(dst) <= limit
}

func appendOp(dst, inserted []byte, copied, moved int) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(inserted)))
	dst = append(dst, inserted...)
	if dst = binary.AppendUvarint(dst, uint64(copied)); copied > 0 {
		dst = binary.AppendVarint(dst, int64(moved))
	}
	return dst
}

// hasWordAt says whether a word is at a place.
func hasWordAt(base []byte, at int, word uint64) bool {
	return at >= 0 && at+wordBytes <= len(base) && order.Uint64(base[at:]) == word
}

// buildIndex makes the index of a base. Of a large one it has only some words. Long parts in common are
// found all the same.
func (d *deltaEncoder) buildIndex(base []byte) {
	size := min(max(bits.Len(uint(len(base)/wordBytes)), 4), indexBits)
	d.shift = 64 - size
	if len(d.index) < 1<<size {
		d.index = make([]uint32, 1<<size)
	} else {
		clear(d.index)
	}
	step := max(wordBytes, len(base)>>indexBits)
	for at := 0; at+wordBytes <= len(base); at += step {
		d.index[d.bucket(order.Uint64(base[at:]))] = uint32(at + 1)
	}
}

func (d *deltaEncoder) bucket(word uint64) uint64 { return word * 0x9e3779b97f4a7c15 >> d.shift }

// commonPrefixLen returns how many bytes two values have in common at their beginning.
func commonPrefixLen(a, b []byte) (n int) {
	limit := min(len(a), len(b))
	for ; n+wordBytes <= limit; n += wordBytes {
		if x := order.Uint64(a[n:]) ^ order.Uint64(b[n:]); x != 0 {
			return n + bits.TrailingZeros64(x)/8
		}
	}
	for n < limit && a[n] == b[n] {
		n++
	}
	return n
}

// applyDelta makes a value of size bytes of its difference from a base.
func applyDelta(delta, base []byte, size int) ([]byte, error) {
	value := make([]byte, 0, size)
	basePos := int64(0) // in the base
	for len(delta) > 0 {
		inserted, n := binary.Uvarint(delta)
		if n <= 0 || inserted > uint64(len(delta)-n) || inserted > uint64(size-len(value)) {
			return nil, errInvalidDelta
		}
		delta = delta[n:]
		value = append(value, delta[:inserted]...)
		delta = delta[inserted:]
		copied, n := binary.Uvarint(delta)
		if n <= 0 || copied > uint64(size-len(value)) {
			return nil, errInvalidDelta
		}
		delta = delta[n:]
		basePos += int64(inserted)
		if copied == 0 {
			continue
		}
		moved, n := binary.Varint(delta)
		// from is at most len(base)+size, so nothing here leaves the bounds of an int64.
		if n <= 0 || moved < -basePos || moved > int64(len(base))-basePos {
			return nil, errInvalidDelta
		}
		delta = delta[n:]
		if basePos += moved; copied > uint64(int64(len(base))-basePos) {
			return nil, errInvalidDelta
		}
		value = append(value, base[basePos:basePos+int64(copied)]...)
		basePos += int64(copied)
	}
	if len(value) != size {
		return nil, errInvalidDelta
	}
	return value, nil
}
