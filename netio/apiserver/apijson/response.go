package apijson

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	"math"
	"strconv"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Append appends the JSON of a response that is in protobuf's wire format. The text is protojson's
// without whitespace: names are as in the .proto files, and zero fields are omitted.
//
// The member stores key-values in wire format, so decoding them would cost more than all else. One
// pass suffices if the fields are in the order of their declaration. Any other input is left to the
// library, which also words the errors.
func Append(dst, wire []byte, t protoreflect.MessageType) ([]byte, error) {
	if text, ok := tableOf(t.Descriptor()).append(dst, wire); ok {
		return text, nil
	}
	m := t.New().Interface()
	if err := proto.Unmarshal(wire, m); err != nil {
		return nil, err
	}
	spaced, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(m)
	if err != nil {
		return nil, err
	}
	text := bytes.NewBuffer(dst)
	err = json.Compact(text, spaced)
	return text.Bytes(), err
}

// append transcodes a message. It fails for a field that is unknown, malformed or out of order, and
// for one that replaces or extends an earlier value.
func (t *table) append(b, wire []byte) (_ []byte, ok bool) {
	b = append(b, '{')
	start := len(b)
	var last *field
	var oneofs uint64
	for len(wire) > 0 {
		tag, size := consumeVarint(wire)
		f := t.field(tag)
		if size < 0 || f == nil {
			return nil, false
		}
		var number uint64
		var data []byte
		number, data, wire, ok = consumeValue(wire[size:], protowire.Type(tag&7))
		switch {
		case !ok:
			return nil, false
		case f == last && f.list:
			b[len(b)-1] = ',' // reopens the list
		case last != nil && f.index <= last.index || oneofs&f.oneof != 0:
			return nil, false
		case !f.writesZero && number&f.mask == 0 && len(data) == 0:
			last = f
			continue
		default:
			if len(b) > start {
				b = append(b, ',')
			}
			b = append(b, f.opening...)
		}
		last = f
		oneofs |= f.oneof
		if f.packed {
			b, ok = f.appendPacked(b, data)
		} else {
			b, ok = f.appendValue(b, number, data)
		}
		if !ok {
			return nil, false
		}
		if f.list {
			b = append(b, ']')
		}
	}
	return append(b, '}'), true
}

// consumeVarint is protowire.ConsumeVarint, but is inlined for the usual tag or length.
func consumeVarint(wire []byte) (number uint64, size int) {
	if len(wire) > 0 && wire[0] < 0x80 {
		return uint64(wire[0]), 1
	}
	return protowire.ConsumeVarint(wire)
}

// consumeValue reads a value, which is either a number or data.
func consumeValue(wire []byte, t protowire.Type) (number uint64, data, rest []byte, ok bool) {
	var size int
	if t == protowire.Fixed64Type {
		number, size = protowire.ConsumeFixed64(wire)
	} else {
		number, size = consumeVarint(wire)
	}
	switch {
	case size < 0:
		return 0, nil, nil, false
	case t != protowire.BytesType:
		return number, nil, wire[size:], true
	case number > uint64(len(wire)-size):
		return 0, nil, nil, false
	}
	end := size + int(number)
	return 0, wire[size:end], wire[end:], true
}

// appendPacked transcodes the elements of a packed list. It fails if there are none.
func (f *field) appendPacked(b, wire []byte) (_ []byte, ok bool) {
	for {
		var number uint64
		number, _, wire, ok = consumeValue(wire, f.valueType)
		if ok {
			b, ok = f.appendValue(b, number, nil)
		}
		if !ok || len(wire) == 0 {
			return b, ok
		}
		b = append(b, ',')
	}
}

func (f *field) appendValue(b []byte, number uint64, data []byte) (_ []byte, ok bool) {
	switch f.kind {
	case protoreflect.MessageKind:
		return f.message.append(b, data)
	case protoreflect.StringKind:
		b, err := jsontext.AppendQuote(b, data)
		return b, err == nil
	case protoreflect.DoubleKind:
		value := math.Float64frombits(number)
		return jsontext.AppendFloat(b, value, 64), !math.IsNaN(value) && !math.IsInf(value, 0)
	case protoreflect.BoolKind:
		return strconv.AppendBool(b, number != 0), true
	case protoreflect.Uint32Kind:
		return strconv.AppendUint(b, uint64(uint32(number)), 10), true
	case protoreflect.Int32Kind, protoreflect.EnumKind:
		name, named := f.enumNames[int32(number)]
		if !named {
			return strconv.AppendInt(b, int64(int32(number)), 10), true
		}
		return append(b, name...), true
	case protoreflect.BytesKind:
		b = base64.StdEncoding.AppendEncode(append(b, '"'), data)
	case protoreflect.Int64Kind:
		b = strconv.AppendInt(append(b, '"'), int64(number), 10)
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		b = strconv.AppendUint(append(b, '"'), number, 10)
	}
	return append(b, '"'), true
}
