// Package pbfield reads and writes single protobuf fields, for paths on which the protobuf library
// is too slow. It allocates only to grow a buffer.
//
// Like proto.Marshal, it omits a field with a zero value. The number of a written field must be
// below 16, so that its tag takes one byte.
//
// Concurrency: a Reader is for one goroutine.
package pbfield

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// MessageSize returns the size of a field with a message of n bytes, even an empty one.
func MessageSize(n int) int { return 1 + protowire.SizeBytes(n) }

// BytesSize returns the size of a field with n bytes.
func BytesSize(n int) int {
	if n == 0 {
		return 0
	}
	return MessageSize(n)
}

// IntSize returns the size of a field with the value n.
func IntSize(n int64) int {
	if n == 0 {
		return 0
	}
	return 1 + protowire.SizeVarint(uint64(n))
}

// BeginMessage appends the tag and length of a message of size bytes.
func BeginMessage(b []byte, field byte, size int) []byte {
	return protowire.AppendVarint(append(b, field<<3|byte(protowire.BytesType)), uint64(size))
}

// AppendMessage appends a field with an encoded message, even an empty one.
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

// Reader.Field combines a field's number and type, as in Bytes|3. A known number with a wrong type
// is therefore an unknown field, as in the library.
const (
	Int   = 1 << 32 // a varint: integer, bool or enum
	Bytes = 2 << 32 // bytes, string or message
)

// Reader iterates over the fields of an encoded message.
type Reader struct {
	// Field identifies the current field. Types other than Int and Bytes have only the number.
	Field uint64
	// Int or Bytes is the field's value. Bytes shares the message's memory, and has no spare
	// capacity.
	Int   int64
	Bytes []byte
	// Bad is set if Next stopped at malformed input.
	Bad bool

	message []byte
	offset  int
}

// Read returns a reader positioned before a message's first field.
func Read(message []byte) Reader { return Reader{message: message} }

// Rest returns the fields after the current one. It has no spare capacity.
func (r *Reader) Rest() []byte { return slices.Clip(r.message[r.offset:]) }

// Next advances to the next field. It returns false at the end, or on malformed input.
func (r *Reader) Next() bool {
	b := r.message[r.offset:]
	if len(b) == 0 {
		return false
	}
	tag, tagSize := uint64(b[0]), 1
	if tag >= 0x80 {
		tag, tagSize = protowire.ConsumeVarint(b)
	}
	r.Field = tag >> 3
	if tagSize < 0 || r.Field == 0 || r.Field > uint64(protowire.MaxValidNumber) {
		r.Bad = true
		return false
	}
	var size int
	switch wireType := protowire.Type(tag & 7); wireType {
	case protowire.VarintType:
		var v uint64
		v, size = protowire.ConsumeVarint(b[tagSize:])
		r.Field = r.Field | Int
		r.Int = int64(v)
	case protowire.BytesType:
		var v []byte
		v, size = protowire.ConsumeBytes(b[tagSize:])
		r.Field = r.Field | Bytes
		r.Bytes = v[:len(v):len(v)]
	default:
		size = protowire.ConsumeFieldValue(protowire.Number(r.Field), wireType, b[tagSize:])
	}
	r.Bad = size < 0
	if !r.Bad {
		r.offset += tagSize + size
	}
	return !r.Bad
}

// NilIfEmpty makes a field that is present but empty equal to an absent one.
func NilIfEmpty(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	return b
}
