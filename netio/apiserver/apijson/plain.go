package apijson

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"io"
	"strconv"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// plainDecoder decodes the JSON that clients usually send, several times as fast as protojson. It
// accepts less: no exponents, for example, and only standard base64. It gives no reason for a
// failure, as protojson then decides.
type plainDecoder struct {
	jsontext.Decoder
	input bytes.Buffer // from which jsontext reads without a copy
}

var plainDecoders = sync.Pool{New: func() any { return new(plainDecoder) }}

// decodePlain decodes text into an empty message, of which it may set a part before it fails.
func decodePlain(text []byte, m protoreflect.Message) (ok bool) {
	d := plainDecoders.Get().(*plainDecoder)
	d.reset(text)
	if d.object(m) {
		_, err := d.ReadToken()
		ok = err == io.EOF
	}
	d.reset(nil)
	plainDecoders.Put(d)
	return ok
}

func (d *plainDecoder) reset(text []byte) {
	d.input = *bytes.NewBuffer(text)
	d.Reset(&d.input, jsontext.AllowDuplicateNames(true)) // a field has two names: see object
}

// skip reads the next token if it is of this kind.
func (d *plainDecoder) skip(kind jsontext.Kind) bool {
	if d.PeekKind() != kind {
		return false
	}
	_, err := d.ReadToken()
	return err == nil
}

func (d *plainDecoder) object(m protoreflect.Message) bool {
	if !d.skip('{') {
		return false
	}
	fields := m.Descriptor().Fields()
	var seen uint64
	for !d.skip('}') {
		name, _, ok := d.literal()
		f := fields.ByJSONName(string(name))
		if f == nil {
			f = fields.ByTextName(string(name))
		}
		if !ok || f == nil || hasOwnJSON(f) {
			return false
		}
		bit := uint64(1) << (f.Index() % 64)
		if seen&bit != 0 || !d.skip('n') && !d.field(m, f) {
			return false
		}
		seen |= bit
	}
	return true
}

func (d *plainDecoder) field(m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
	if oneof := f.ContainingOneof(); oneof != nil && m.WhichOneof(oneof) != nil {
		return false
	}
	switch {
	case f.IsList():
		return d.list(m.Mutable(f).List(), f)
	case f.Message() != nil:
		return d.object(m.Mutable(f).Message())
	}
	v, ok := d.scalar(f)
	if ok {
		m.Set(f, v)
	}
	return ok
}

func (d *plainDecoder) list(list protoreflect.List, f protoreflect.FieldDescriptor) bool {
	ok := d.skip('[')
	for ok && !d.skip(']') {
		if f.Message() != nil {
			ok = d.object(list.AppendMutable().Message())
			continue
		}
		var v protoreflect.Value
		v, ok = d.scalar(f)
		if ok {
			list.Append(v)
		}
	}
	return ok
}

// literal returns the next value's text, or the content of a string. It is valid until the next
// read.
func (d *plainDecoder) literal() (text []byte, quoted, ok bool) {
	text, err := d.ReadValue()
	switch {
	case err != nil || text[0] != '"':
		return text, false, err == nil
	case bytes.IndexByte(text, '\\') < 0:
		return text[1 : len(text)-1], true, true
	}
	text, err = jsontext.AppendUnquote(nil, text)
	return text, true, err == nil
}

func (d *plainDecoder) scalar(f protoreflect.FieldDescriptor) (v protoreflect.Value, ok bool) {
	text, quoted, ok := d.literal()
	if !ok {
		return v, false
	}
	switch f.Kind() {
	case protoreflect.StringKind:
		return protoreflect.ValueOfString(string(text)), quoted
	case protoreflect.BytesKind:
		data, err := base64.StdEncoding.AppendDecode([]byte{}, text)
		// Decoding skips line breaks, but protojson counts them when it looks for padding.
		return protoreflect.ValueOfBytes(data), quoted && err == nil && len(text)%4 == 0
	case protoreflect.BoolKind:
		isTrue := string(text) == "true"
		return protoreflect.ValueOfBool(isTrue), !quoted && (isTrue || string(text) == "false")
	case protoreflect.Int32Kind:
		n, err := strconv.ParseInt(string(text), 10, 32)
		return protoreflect.ValueOfInt32(int32(n)), err == nil && hasNoPrefix(text)
	case protoreflect.Int64Kind:
		n, err := strconv.ParseInt(string(text), 10, 64)
		return protoreflect.ValueOfInt64(n), err == nil && hasNoPrefix(text)
	case protoreflect.Uint64Kind:
		n, err := strconv.ParseUint(string(text), 10, 64)
		return protoreflect.ValueOfUint64(n), err == nil && hasNoPrefix(text)
	case protoreflect.EnumKind:
		var value protoreflect.EnumValueDescriptor
		if quoted {
			value = f.Enum().Values().ByName(protoreflect.Name(text))
		} else if n, err := strconv.ParseInt(string(text), 10, 32); err == nil {
			value = f.Enum().Values().ByNumber(protoreflect.EnumNumber(n))
		}
		if value != nil {
			return protoreflect.ValueOfEnum(value.Number()), true
		}
	}
	return v, false
}

// hasNoPrefix reports whether an integer lacks the plus sign and leading zeros that strconv allows.
func hasNoPrefix(integer []byte) bool {
	digits := bytes.TrimPrefix(integer, []byte("-"))
	return digits[0] != '+' && (digits[0] != '0' || len(digits) == 1)
}
