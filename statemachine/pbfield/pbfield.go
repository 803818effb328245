// Package pbfield writes single fields of protobuf messages as proto.Marshal does: a field that
// has its zero value is left out. Each tag takes one byte.
package pbfield

import "google.golang.org/protobuf/encoding/protowire"

// BytesSize is the size of a field that holds n bytes.
func BytesSize(n int) int {
	if n == 0 {
		return 0
	}
	return 1 + protowire.SizeBytes(n)
}

// IntSize is the size of a field that holds the number n.
func IntSize(n int64) int {
	if n == 0 {
		return 0
	}
	return 1 + protowire.SizeVarint(uint64(n))
}

// AppendBytes appends a field that holds v.
func AppendBytes(b []byte, tag byte, v []byte) []byte {
	if len(v) == 0 {
		return b
	}
	b = protowire.AppendVarint(append(b, tag), uint64(len(v)))
	return append(b, v...)
}

// AppendInt appends a field that holds the number n.
func AppendInt(b []byte, tag byte, n int64) []byte {
	if n == 0 {
		return b
	}
	return protowire.AppendVarint(append(b, tag), uint64(n))
}
