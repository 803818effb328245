package codec

import (
	"encoding/binary"
	"errors"
)

// An encoding of this package is a plain sequence of fields. Unsigned numbers are varints, signed ones zigzag varints; strings and lists have
// their length before them. A type's append method and the decoder's method for it are its format. The same bytes go into snapshots and into
// the state hash.

func AppendString[S string | []byte](b []byte, s S) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func AppendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

func AppendStrings(b []byte, list []string) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, s := range list {
		b = AppendString(b, s)
	}
	return b
}

var ErrMalformed = errors.New("malformed field")

// Decoder reads fields from b. After a first field that can't be read, everything that is read is zero.
type Decoder struct {
	b      []byte
	failed bool
}

func (d *Decoder) Fail() { d.b, d.failed = nil, true }

// err is nil if all of b has been read without a fault.
func (d *Decoder) Err() error {
	if d.failed || len(d.b) > 0 {
		return ErrMalformed
	}
	return nil
}

func (d *Decoder) Uvarint() uint64 {
	v, n := binary.Uvarint(d.b)
	if n <= 0 {
		d.Fail()
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *Decoder) Varint() int64 {
	v, n := binary.Varint(d.b)
	if n <= 0 {
		d.Fail()
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *Decoder) Uint64() uint64 {
	if len(d.b) < 8 {
		d.Fail()
		return 0
	}
	v := binary.LittleEndian.Uint64(d.b)
	d.b = d.b[8:]
	return v
}

func (d *Decoder) Byte() byte {
	if len(d.b) == 0 {
		d.Fail()
		return 0
	}
	v := d.b[0]
	d.b = d.b[1:]
	return v
}

func (d *Decoder) Bool() bool {
	v := d.Byte()
	if v > 1 {
		d.Fail()
	}
	return v == 1
}

// bytes shares memory with b.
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

func (d *Decoder) Text() string { return string(d.Bytes()) }

// count reads how many items follow.
func (d *Decoder) Count() uint64 {
	n := d.Uvarint()
	if n > uint64(len(d.b)) { // each takes a byte at least
		d.Fail()
		return 0
	}
	return n
}

func (d *Decoder) Texts() (list []string) {
	for range d.Count() {
		list = append(list, d.Text())
	}
	return list
}

func NewDecoder(b []byte) *Decoder { return &Decoder{b: b} }

func (d *Decoder) Failed() bool { return d.failed }

func (d *Decoder) Rest() []byte { return d.b }

// take fills b.
func (d *Decoder) Fill(b []byte) {
	if len(d.b) < len(b) {
		d.Fail()
		return
	}
	d.b = d.b[copy(b, d.b):]
}
