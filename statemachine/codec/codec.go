// Package codec encodes the fields of log entries, table rows and snapshot records.
//
// An encoding is a plain sequence of fields, without tags. Unsigned integers are varints, and
// signed ones are zigzag varints. Strings and lists are prefixed with their length. The format of a
// type is defined by its pair of append and decode functions.
//
// Invariant: these encodings never change. The same bytes are stored in snapshots and summed into
// the state hash.
//
// A Decoder is not safe for concurrent use.
package codec

import (
	"encoding/binary"
	"errors"
)

// ErrMalformed reports a field that cannot be decoded, or input that remains after the last field.
var ErrMalformed = errors.New("malformed field")

// AppendString appends s, prefixed with its length.
func AppendString[S string | []byte](b []byte, s S) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// AppendBool appends v as one byte.
func AppendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// AppendStrings appends the length of list, and then each string.
func AppendStrings(b []byte, list []string) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, s := range list {
		b = AppendString(b, s)
	}
	return b
}

// Decoder reads fields from a byte slice. After the first malformed field all reads return zero
// values, so a caller checks Err once, at the end.
type Decoder struct {
	b      []byte
	failed bool
}

// NewDecoder returns a decoder that reads from b.
func NewDecoder(b []byte) *Decoder { return &Decoder{b: b} }

// Fail marks the input as malformed, and discards the rest of it.
func (d *Decoder) Fail() {
	d.b = nil
	d.failed = true
}

// Failed reports whether a field was malformed.
func (d *Decoder) Failed() bool { return d.failed }

// Err returns ErrMalformed if a field was malformed or input remains.
func (d *Decoder) Err() error {
	if d.failed || len(d.b) > 0 {
		return ErrMalformed
	}
	return nil
}

// Rest returns the unread input, without consuming it.
func (d *Decoder) Rest() []byte { return d.b }

// Uvarint reads an unsigned varint.
func (d *Decoder) Uvarint() uint64 {
	v, n := binary.Uvarint(d.b)
	if n <= 0 {
		d.Fail()
		return 0
	}
	d.b = d.b[n:]
	return v
}

// Varint reads a zigzag varint.
func (d *Decoder) Varint() int64 {
	v, n := binary.Varint(d.b)
	if n <= 0 {
		d.Fail()
		return 0
	}
	d.b = d.b[n:]
	return v
}

// Uint64 reads eight bytes in little-endian order.
func (d *Decoder) Uint64() uint64 {
	if len(d.b) < 8 {
		d.Fail()
		return 0
	}
	v := binary.LittleEndian.Uint64(d.b)
	d.b = d.b[8:]
	return v
}

// Byte reads one byte.
func (d *Decoder) Byte() byte {
	if len(d.b) == 0 {
		d.Fail()
		return 0
	}
	v := d.b[0]
	d.b = d.b[1:]
	return v
}

// Bool reads one byte, which must be 0 or 1.
func (d *Decoder) Bool() bool {
	v := d.Byte()
	if v > 1 {
		d.Fail()
	}
	return v == 1
}

// Fill reads exactly len(b) bytes into b.
func (d *Decoder) Fill(b []byte) {
	if len(d.b) < len(b) {
		d.Fail()
		return
	}
	n := copy(b, d.b)
	d.b = d.b[n:]
}

// Bytes reads a length-prefixed string. The result shares memory with the input.
func (d *Decoder) Bytes() []byte {
	n := d.Uvarint()
	if n > uint64(len(d.b)) {
		d.Fail()
		return nil
	}
	v := d.b[:n:n]
	d.b = d.b[n:]
	return v
}

// Text reads a length-prefixed string, and copies it.
func (d *Decoder) Text() string { return string(d.Bytes()) }

// Count reads the length of a list. It fails if the remaining input is too short for the list.
func (d *Decoder) Count() uint64 {
	n := d.Uvarint()
	if n > uint64(len(d.b)) { // each element takes at least one byte
		d.Fail()
		return 0
	}
	return n
}

// Texts reads a list that AppendStrings wrote.
func (d *Decoder) Texts() (list []string) {
	for range d.Count() {
		list = append(list, d.Text())
	}
	return list
}
