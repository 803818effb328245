package frontend

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// shape lists, by number, the fields of a message type that take more memory decoded than encoded:
// messages and lists. It is derived from the descriptor, so it covers every request.
type shape struct{ fields []fieldShape }

type fieldShape struct {
	// bytes is the memory of one occurrence or, if packed is set, of each byte of it.
	bytes   int64
	packed  bool
	message *shape
}

// Decoded sizes. They are those of a 64-bit system everywhere, so that seeds run the same.
const (
	// structBytes is a message without its fields, and the pointer or oneof wrapper for it.
	structBytes = 64
	// sliceBytes is a string, bytes or list field, and wordBytes any other.
	sliceBytes, wordBytes = 24, 8
	// resultBytes is an operation's response without key-values, which have their own reservation.
	resultBytes = 384
)

// shapeOf returns the shape of a type. known ends the recursion.
func shapeOf(d protoreflect.MessageDescriptor, known map[protoreflect.FullName]*shape) *shape {
	if s := known[d.FullName()]; s != nil {
		return s
	}
	s := new(shape)
	known[d.FullName()] = s
	for i := range d.Fields().Len() {
		var field fieldShape
		f := d.Fields().Get(i)
		switch {
		case f.Message() != nil:
			field = fieldShape{bytes: structSize(f.Message()), message: shapeOf(f.Message(), known)}
		case !f.IsList():
			continue
		case isText(f):
			field = fieldShape{bytes: sliceBytes}
		default:
			field = fieldShape{bytes: wordBytes, packed: true}
		}
		for len(s.fields) <= int(f.Number()) {
			s.fields = append(s.fields, fieldShape{})
		}
		s.fields[f.Number()] = field
	}
	return s
}

func isText(f protoreflect.FieldDescriptor) bool {
	return f.Kind() == protoreflect.BytesKind || f.Kind() == protoreflect.StringKind
}

func structSize(d protoreflect.MessageDescriptor) int64 {
	size := int64(structBytes + d.Oneofs().Len()*sliceBytes)
	if d.FullName() == "etcdserverpb.RequestOp" {
		size += resultBytes
	}
	for i := range d.Fields().Len() {
		switch f := d.Fields().Get(i); {
		case f.ContainingOneof() != nil:
		case f.IsList() || isText(f):
			size += sliceBytes
		default:
			size += wordBytes
		}
	}
	return size
}

// growth estimates how much memory a message takes beyond its encoded size, without allocating.
// Like the decoder, it stops at malformed input and at the recursion limit.
func (s *shape) growth(data []byte, depth int) (bytes int64) {
	if len(s.fields) == 0 || depth > protowire.DefaultRecursionLimit {
		return 0
	}
	for r := pbfield.Read(data); r.Next(); {
		number := r.Field &^ (pbfield.Bytes | pbfield.Int)
		if number >= uint64(len(s.fields)) {
			continue
		}
		f := &s.fields[number]
		bytes += f.bytes
		switch {
		case r.Field != pbfield.Bytes|number:
		case f.packed:
			bytes += f.bytes * int64(len(r.Bytes))
		case f.message != nil:
			bytes += f.message.growth(r.Bytes, depth+1)
		}
	}
	return bytes
}
