package values

import (
	"encoding/binary"
	"errors"
	"math/bits"
)

// A delta encodes a value in terms of another one, the base. It is a sequence of operations:
//
//	inserted (uvarint), that many bytes, copied (uvarint), moved (varint; absent if copied = 0)
//
// Each operation appends the inserted bytes, and then copies bytes from the base. The copy starts
// inserted+moved bytes after the end of the previous copy. So moved is 0 if bytes were replaced by
// as many others, as in most status updates.

const (
	wordBytes            = 8  // a shorter match is not worth an operation
	literalsBeforeSearch = 16 // unmatched bytes before the rest of the base is searched
	indexBits            = 16 // the largest index takes 256 KiB
)

var errInvalidDelta = errors.New("values: invalid delta")

// deltaEncoder computes deltas, and reuses its memory.
type deltaEncoder struct {
	index []uint32 // a word's offset in the base plus 1, by hash
	shift int      // reduces a hash to a bucket
}

// append appends the delta of value from base. If that exceeds limit bytes, fits is false, and the
// appended bytes are invalid.
func (d *deltaEncoder) append(dst, value, base []byte, limit int) (_ []byte, fits bool) {
	limit += len(dst)
	pos, encoded := 0, 0 // offsets in value; operations cover value[:encoded]
	displacement := 0    // value[x] last matched base[x+displacement]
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

func hasWordAt(base []byte, offset int, word uint64) bool {
	return offset >= 0 && offset+wordBytes <= len(base) && order.Uint64(base[offset:]) == word
}

// buildIndex indexes the words of base. A large base is only sampled, which still finds long
// matches.
func (d *deltaEncoder) buildIndex(base []byte) {
	bucketBits := min(max(bits.Len(uint(len(base)/wordBytes)), 4), indexBits)
	d.shift = 64 - bucketBits
	if len(d.index) < 1<<bucketBits {
		d.index = make([]uint32, 1<<bucketBits)
	} else {
		clear(d.index)
	}
	step := max(wordBytes, len(base)>>indexBits)
	for offset := 0; offset+wordBytes <= len(base); offset += step {
		d.index[d.bucket(order.Uint64(base[offset:]))] = uint32(offset + 1)
	}
}

func (d *deltaEncoder) bucket(word uint64) uint64 { return word * 0x9e3779b97f4a7c15 >> d.shift }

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

// applyDelta reconstructs a value of size bytes from its delta and base.
func applyDelta(delta, base []byte, size int) ([]byte, error) {
	value := make([]byte, 0, size)
	basePos := int64(0)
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
		// basePos is at most len(base)+size, so nothing here overflows an int64.
		if n <= 0 || moved < -basePos || moved > int64(len(base))-basePos {
			return nil, errInvalidDelta
		}
		delta = delta[n:]
		basePos += moved
		if copied > uint64(int64(len(base))-basePos) {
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
