package apijson

import (
	"math"
	"strconv"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// table holds what transcoding needs of a message's descriptor. It has only the kinds of fields
// that the API uses: any other counts as unknown.
type table struct {
	byNumber []*field
}

type field struct {
	kind protoreflect.Kind
	// tag precedes the field on the wire. valueType is the wire type of one value, even if packed.
	tag       uint64
	valueType protowire.Type
	// mask selects the bits of a number that the field keeps.
	mask uint64
	// index is the position in the declaration, and oneof has a bit for the field's oneof, if any.
	index int
	oneof uint64
	// opening is the text before the first value.
	opening                  string
	list, packed, writesZero bool
	message                  *table
	enumNames                map[int32]string // quoted
}

// field returns the field that a tag begins, or nil.
func (t *table) field(tag uint64) *field {
	if number := tag >> 3; number < uint64(len(t.byNumber)) {
		if f := t.byNumber[number]; f != nil && f.tag == tag {
			return f
		}
	}
	return nil
}

// tables maps the descriptor of a response to its *table.
var tables sync.Map

func tableOf(d protoreflect.MessageDescriptor) *table {
	t, ok := tables.Load(d)
	if !ok {
		t, _ = tables.LoadOrStore(d, builder{}.table(d))
	}
	return t.(*table)
}

// builder remembers the tables that it has begun, as a message may contain itself.
type builder map[protoreflect.MessageDescriptor]*table

func (b builder) table(d protoreflect.MessageDescriptor) *table {
	if t := b[d]; t != nil {
		return t
	}
	t := new(table)
	b[d] = t
	for i := range d.Fields().Len() {
		declared := d.Fields().Get(i)
		for len(t.byNumber) <= int(declared.Number()) {
			t.byNumber = append(t.byNumber, nil)
		}
		t.byNumber[declared.Number()] = b.field(declared)
	}
	return t
}

// field returns nil for a kind that is not supported.
func (b builder) field(d protoreflect.FieldDescriptor) *field {
	f := &field{
		kind: d.Kind(), valueType: protowire.VarintType, mask: math.MaxUint64, index: d.Index(),
		opening: strconv.Quote(d.TextName()) + ":", list: d.IsList(), packed: d.IsPacked(),
		writesZero: d.IsList() || d.HasPresence(),
	}
	switch f.kind {
	case protoreflect.BoolKind, protoreflect.Int64Kind, protoreflect.Uint64Kind:
	case protoreflect.Int32Kind, protoreflect.Uint32Kind:
		f.mask = math.MaxUint32
	case protoreflect.EnumKind:
		f.mask = math.MaxUint32
		f.enumNames = enumNames(d.Enum().Values())
	case protoreflect.Fixed64Kind, protoreflect.DoubleKind:
		f.valueType = protowire.Fixed64Type
	case protoreflect.StringKind, protoreflect.BytesKind:
		f.valueType = protowire.BytesType
	case protoreflect.MessageKind:
		if hasOwnJSON(d) {
			return nil
		}
		f.valueType = protowire.BytesType
		f.message = b.table(d.Message())
	default:
		return nil
	}
	f.tag = protowire.EncodeTag(d.Number(), f.valueType)
	if f.packed {
		f.tag = protowire.EncodeTag(d.Number(), protowire.BytesType)
	}
	if f.list {
		f.opening += "["
	}
	if oneof := d.ContainingOneof(); oneof != nil {
		f.oneof = 1 << (oneof.Index() % 64)
	}
	return f
}

// hasOwnJSON reports whether a field is a map or a well-known type, such as a timestamp.
func hasOwnJSON(d protoreflect.FieldDescriptor) bool {
	return d.IsMap() || d.Message() != nil && d.Message().FullName().Parent() == "google.protobuf"
}

func enumNames(values protoreflect.EnumValueDescriptors) map[int32]string {
	names := map[int32]string{}
	for i := range values.Len() {
		number := values.Get(i).Number()
		names[int32(number)] = strconv.Quote(string(values.ByNumber(number).Name()))
	}
	return names
}
