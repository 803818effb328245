package decode

import "google.golang.org/protobuf/encoding/protowire"

// item is one value of a field, as it is stored.
type item struct {
	number protowire.Number
	// isBytes says which of the two it has.
	isBytes bool
	bytes   []byte
	integer int64
}

// cutItem takes the first item off a message. ok is false at the end, and before what Kubernetes
// does not write: it has only varints and bytes.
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

// wellFormed says whether b is a message as Kubernetes writes one: with its fields in the order of
// their numbers. So the items of a list stand together, and one pass turns them into JSON.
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

// cutField takes all items of its first field off a well-formed message.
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

// findItem returns a message's item of this number. One that is missing has the number 0.
func findItem(b []byte, number protowire.Number) item {
	for {
		it, rest, ok := cutItem(b)
		if !ok || it.number == number {
			return it
		}
		b = rest
	}
}
