package linearizability

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/search"
)

// keyPrefix is the directory of all keys of a recording. Reports write it as P: it would fill their
// lines, and FormatKey would cut off the end that tells the keys apart.
type keyPrefix []byte

// minSharedPrefix is the length from which an abbreviation is worth its legend.
const minSharedPrefix = 12

// sharedPrefix returns the prefix of all requests' keys, or nil if it is short.
func sharedPrefix(operations []search.Operation) keyPrefix {
	var shared []byte
	for _, o := range operations {
		forEachKey(o.Request.ProtoReflect(), func(m protoreflect.Message, f field) {
			key := m.Get(f).Bytes()
			if shared == nil {
				shared = key
			}
			for f.Name() == "key" && !bytes.HasPrefix(key, shared) {
				shared = shared[:len(shared)-1]
			}
		})
		if shared != nil && len(shared) < minSharedPrefix {
			return nil
		}
	}
	end := bytes.LastIndexByte(shared, '/')
	if end < minSharedPrefix {
		return nil
	}
	return shared[:end]
}

type field = protoreflect.FieldDescriptor

// forEachKey visits the keys and range ends in a message, and in all that it contains.
func forEachKey(m protoreflect.Message, visit func(protoreflect.Message, field)) {
	for _, name := range []protoreflect.Name{"key", "range_end"} {
		if f := m.Descriptor().Fields().ByName(name); f != nil && m.Has(f) {
			visit(m, f)
		}
	}
	m.Range(func(f field, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil:
		case f.IsList():
			for i := range v.List().Len() {
				forEachKey(v.List().Get(i).Message(), visit)
			}
		default:
			forEachKey(v.Message(), visit)
		}
		return true
	})
}

// format is FormatMessage with abbreviated keys.
func (p keyPrefix) format(message proto.Message) string {
	if p == nil {
		return observed.FormatMessage(message)
	}
	message = proto.Clone(message)
	forEachKey(message.ProtoReflect(), func(m protoreflect.Message, f field) {
		if rest, found := bytes.CutPrefix(m.Get(f).Bytes(), p); found {
			m.Set(f, protoreflect.ValueOfBytes(slices.Concat([]byte("P"), rest)))
		}
	})
	return observed.FormatMessage(message)
}

// legend returns the line that explains the abbreviation, if there is one.
func (p keyPrefix) legend() string {
	if p == nil {
		return ""
	}
	return "\nP is " + observed.FormatBytes(p, len(p))
}
