// Package pbfield reads and writes the fields of protobuf messages one by one, for the paths on
// which the library costs too much. Nothing here allocates, unless a buffer must grow.
//
// It writes as proto.Marshal does: a field that has its zero value is left out. The number of a
// field that is written must be below 16, so that its tag takes one byte.
//
// Concurrency: a Reader is for one goroutine.
package pbfield

import "google.golang.org/protobuf/encoding/protowire"

// MessageSize is the size of a field that holds a message of n bytes. An empty one is written, too.
func MessageSize(n int) int { return 1 + protowire.SizeBytes(n) }

// BytesSize is the size of a field that holds n bytes.
func BytesSize(n int) int {
	if n == 0 {
		return 0
	}
	return MessageSize(n)
}

// IntSize is the size of a field that holds the number n.
func IntSize(n int64) int {
	if n == 0 {
		return 0
	}
	return 1 + protowire.SizeVarint(uint64(n))
}

// BeginMessage appends what stands before a message of so many bytes: its tag and its length.
func BeginMessage(b []byte, field byte, size int) []byte {
	return protowire.AppendVarint(append(b, field<<3|byte(protowire.BytesType)), uint64(size))
}

// AppendMessage appends a field that holds an encoded message, also an empty one.
func AppendMessage(b []byte, field byte, m []byte) []byte {
	return append(BeginMessage(b, field, len(m)), m...)
}

// AppendBytes appends a field that holds v.
func AppendBytes(b []byte, field byte, v []byte) []byte {
	if len(v) == 0 {
		return b
	}
	return append(BeginMessage(b, field, len(v)), v...)
}

// AppendInt appends a field that holds the number n.
func AppendInt(b []byte, field byte, n int64) []byte {
	if n == 0 {
		return b
	}
	return protowire.AppendVarint(append(b, field<<3), uint64(n))
}

// AppendBool appends a field that holds v.
func AppendBool(b []byte, field byte, v bool) []byte {
	if !v {
		return b
	}
	return append(b, field<<3, 1)
}

// A Reader's Field is the number of a field together with its type, such as Bytes|3. So a field
// of a known number and a wrong type is an unknown one, as it is to the library.
const (
	Int   = 1 << 32 // a varint: integer, bool or enum
	Bytes = 2 << 32 // bytes, string or message
)

// Reader walks over the fields of an encoded message.
type Reader struct {
	// Field is the one that Next has found. One of any other type has only its number.
	Field uint64
	// Int or Bytes is what it holds. Bytes shares the message's memory, and has no spare capacity.
	Int   int64
	Bytes []byte
	// Bad says that Next has stopped at bytes that are no field.
	Bad bool

	message []byte
	offset  int
}

// Read returns a reader that stands before the first field of a message.
func Read(message []byte) Reader { return Reader{message: message} }

// Next goes to the next field. It returns false at the end, and where the message is malformed.
func (r *Reader) Next() bool {
	b := r.message[r.offset:]
	if len(b) == 0 {
		return false
	}
	tag, tagSize := uint64(b[0]), 1
	if tag >= 0x80 {
		tag, tagSize = protowire.ConsumeVarint(b)
	}
	if r.Field = tag >> 3; tagSize < 0 || r.Field == 0 || r.Field > uint64(protowire.MaxValidNumber) {
		r.Bad = true
		return false
	}
	var size int
	switch wireType := protowire.Type(tag & 7); wireType {
	case protowire.VarintType:
		var v uint64
		v, size = protowire.ConsumeVarint(b[tagSize:])
		r.Field, r.Int = r.Field|Int, int64(v)
	case protowire.BytesType:
		var v []byte
		v, size = protowire.ConsumeBytes(b[tagSize:])
		r.Field, r.Bytes = r.Field|Bytes, v[:len(v):len(v)]
	default:
		size = protowire.ConsumeFieldValue(protowire.Number(r.Field), wireType, b[tagSize:])
	}
	if r.Bad = size < 0; !r.Bad {
		r.offset += tagSize + size
	}
	return !r.Bad
}
