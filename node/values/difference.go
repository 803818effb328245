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
	wordBytes = 8  // what two values have in common and is shorter is not worth a step
	patience  = 16 // bytes that are inserted before other parts of the base are searched
	indexBits = 16 // of the largest index, which has 256 KiB
)

var errDifference = errors.New("values: invalid delta")

// differ makes differences. It keeps its memory for the next one.
type differ struct {
	index []uint32 // by a word's hash: where a word is in the base, plus 1
	shift int      // makes a place in the index of a hash
}

// append appends the difference of a value from a base. If that takes more than limit bytes, it
// gives up: fits is false, and what it has appended is of no use.
func (d *differ) append(to, value, base []byte, limit int) (_ []byte, fits bool) {
	limit += len(to)
	at, done := 0, 0 // in the value; there are steps for all before done
	moved := 0       // what is at x in the value was last found at x+moved in the base
	indexed := false
	for at+wordBytes <= len(value) && len(to)+at-done <= limit {
		word := order.Uint64(value[at:])
		from := at + moved
		if !holds(base, from, word) {
			if at-done < patience {
				at++
				continue
			}
			if !indexed {
				d.read(base)
				indexed = true
			}
			if from = int(d.index[d.place(word)]) - 1; !holds(base, from, word) {
				at++
				continue
			}
		}
		for at > done && from > 0 && value[at-1] == base[from-1] {
			at, from = at-1, from-1
		}
		n := common(value[at:], base[from:])
		to = appendStep(to, value[done:at], n, from-at-moved)
		moved = from - at
		at += n
		done = at
	}
	if len(to)+len(value)-done > limit {
		return to, false
	}
	if done < len(value) {
		to = appendStep(to, value[done:], 0, 0)
	}
	return to, len(to) <= limit
}

func appendStep(to, inserted []byte, copied, moved int) []byte {
	to = binary.AppendUvarint(to, uint64(len(inserted)))
	to = append(to, inserted...)
	if to = binary.AppendUvarint(to, uint64(copied)); copied > 0 {
		to = binary.AppendVarint(to, int64(moved))
	}
	return to
}

// holds says whether a word is at a place.
func holds(base []byte, at int, word uint64) bool {
	return at >= 0 && at+wordBytes <= len(base) && order.Uint64(base[at:]) == word
}

// read makes the index of a base. Of a large one it has only some words. Long parts in common are
// found all the same.
func (d *differ) read(base []byte) {
	size := min(max(bits.Len(uint(len(base)/wordBytes)), 4), indexBits)
	d.shift = 64 - size
	if len(d.index) < 1<<size {
		d.index = make([]uint32, 1<<size)
	} else {
		clear(d.index)
	}
	step := max(wordBytes, len(base)>>indexBits)
	for at := 0; at+wordBytes <= len(base); at += step {
		d.index[d.place(order.Uint64(base[at:]))] = uint32(at + 1)
	}
}

func (d *differ) place(word uint64) uint64 { return word * 0x9e3779b97f4a7c15 >> d.shift }

// common returns how many bytes two values have in common at their beginning.
func common(a, b []byte) (n int) {
	most := min(len(a), len(b))
	for ; n+wordBytes <= most; n += wordBytes {
		if x := order.Uint64(a[n:]) ^ order.Uint64(b[n:]); x != 0 {
			return n + bits.TrailingZeros64(x)/8
		}
	}
	for n < most && a[n] == b[n] {
		n++
	}
	return n
}

// resolve makes a value of size bytes of its difference from a base.
func resolve(difference, base []byte, size int) ([]byte, error) {
	value := make([]byte, 0, size)
	from := int64(0) // in the base
	for len(difference) > 0 {
		inserted, n := binary.Uvarint(difference)
		if n <= 0 || inserted > uint64(len(difference)-n) || inserted > uint64(size-len(value)) {
			return nil, errDifference
		}
		difference = difference[n:]
		value = append(value, difference[:inserted]...)
		difference = difference[inserted:]
		copied, n := binary.Uvarint(difference)
		if n <= 0 || copied > uint64(size-len(value)) {
			return nil, errDifference
		}
		difference = difference[n:]
		from += int64(inserted)
		if copied == 0 {
			continue
		}
		moved, n := binary.Varint(difference)
		// from is at most len(base)+size, so nothing here leaves the bounds of an int64.
		if n <= 0 || moved < -from || moved > int64(len(base))-from {
			return nil, errDifference
		}
		difference = difference[n:]
		if from += moved; copied > uint64(int64(len(base))-from) {
			return nil, errDifference
		}
		value = append(value, base[from:from+int64(copied)]...)
		from += int64(copied)
	}
	if len(value) != size {
		return nil, errDifference
	}
	return value, nil
}
