package decode

import "google.golang.org/protobuf/encoding/protowire"

// item is one value of a field, in wire format.
type item struct {
	number protowire.Number
	// isBytes selects between bytes and integer.
	isBytes bool
	bytes   []byte
	integer int64
}

// cutItem splits off a message's first item. ok is false at the end, and for wire types other than
// varint and bytes, which Kubernetes does not write.
func cutItem(b []byte) (it item, rest []byte, ok bool) {
	number, kind, tagLen := protowire.ConsumeTag(b)
	size := -1
	switch {
	case tagLen < 0:
	case kind == protowire.VarintType:
		var n uint64
		n, size = protowire.ConsumeVarint(b[tagLen:])
		it.integer = int64(n)
	case kind == protowire.BytesType:
		it.isBytes = true
		it.bytes, size = protowire.ConsumeBytes(b[tagLen:])
	}
	if size < 0 {
		return item{}, nil, false
	}
	it.number = number
	return it, b[tagLen+size:], true
}

// wellFormed reports whether b is a message with its fields in numeric order, as Kubernetes writes
// them. List items are then adjacent, so one pass converts them to JSON.
func wellFormed(b []byte) bool {
	for last := protowire.Number(0); len(b) > 0; {
		it, rest, ok := cutItem(b)
		if !ok || it.number < last {
			return false
		}
		last, b = it.number, rest
	}
	return true
}

// cutField splits off all items of a well-formed message's first field.
func cutField(b []byte) (first item, items, rest []byte) {
	first, rest, _ = cutItem(b)
	for {
		next, after, ok := cutItem(rest)
		if !ok || next.number != first.number {
			return first, b[:len(b)-len(rest)], rest
		}
		rest = after
	}
}

// findItem returns a message's item with this number. A missing item has the number 0.
func findItem(b []byte, number protowire.Number) item {
	for {
		it, rest, ok := cutItem(b)
		if !ok || it.number == number {
			return it
		}
		b = rest
	}
}
