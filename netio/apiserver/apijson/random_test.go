package apijson

import (
	"math"
	"math/rand/v2"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/detcd/detcd/node/inspectpb"
)

// messageTypes returns the requests or the responses of all services.
func messageTypes(
	of func(protoreflect.MethodDescriptor) protoreflect.MessageDescriptor,
) (all []protoreflect.MessageType) {
	for _, file := range []protoreflect.FileDescriptor{
		pb.File_rpc_proto, v3lockpb.File_v3lock_proto, v3electionpb.File_v3election_proto,
		inspectpb.File_inspect_proto,
	} {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				t, err := protoregistry.GlobalTypes.FindMessageByName(of(methods.Get(j)).FullName())
				if err != nil {
					panic(err)
				}
				all = append(all, t)
			}
		}
	}
	return all
}

// generator fills messages from their descriptors.
type generator struct {
	*rand.Rand
	unknownEnums bool
}

func pick[T any](g generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g generator) message(t protoreflect.MessageType) proto.Message {
	m := t.New()
	g.fill(m, 0)
	return m.Interface()
}

func (g generator) fill(m protoreflect.Message, depth int) {
	fields := m.Descriptor().Fields()
	percent := pick(g, 0, 30, 70, 100, 100)
	for _, i := range g.Perm(fields.Len()) { // so that any member of a oneof may be the last
		f := fields.Get(i)
		switch {
		case g.IntN(100) >= percent || f.Message() != nil && depth > 4:
		case f.IsList():
			list := m.Mutable(f).List()
			for range g.IntN(4) {
				list.Append(g.value(f, list.NewElement(), depth))
			}
		default:
			m.Set(f, g.value(f, m.NewField(f), depth))
		}
	}
}

func (g generator) value(
	f protoreflect.FieldDescriptor, zero protoreflect.Value, depth int,
) protoreflect.Value {
	n := pick(g, 0, 1, 1<<31, 1<<63, math.MaxUint64, g.Uint64()>>g.IntN(64))
	switch zero := zero.Interface().(type) {
	case protoreflect.Message:
		g.fill(zero, depth+1)
		return protoreflect.ValueOf(zero)
	case protoreflect.EnumNumber:
		if values := f.Enum().Values(); !g.unknownEnums || g.IntN(3) > 0 {
			n = uint64(values.Get(g.IntN(values.Len())).Number())
		}
		return protoreflect.ValueOf(protoreflect.EnumNumber(n))
	case bool:
		return protoreflect.ValueOf(n != 0)
	case int32:
		return protoreflect.ValueOf(int32(n))
	case uint32:
		return protoreflect.ValueOf(uint32(n))
	case int64:
		return protoreflect.ValueOf(int64(n))
	case uint64:
		return protoreflect.ValueOf(n)
	case float64:
		finite := math.Float64frombits(g.Uint64() &^ (1 << 52))
		minusZero := math.Copysign(0, -1)
		return protoreflect.ValueOf(pick(g, 0, minusZero, 1e-7, 1e-6, 1e21, 0.25, finite))
	case string:
		var s strings.Builder
		for range g.IntN(5) {
			s.WriteRune(pick(g, rune(g.IntN(256)), rune(g.IntN(32)), '"', '\\', '/', '<', '&', ' ',
				0x7f, '\u2028', '\ufffd', '\U0001f600'))
		}
		return protoreflect.ValueOf(s.String())
	case []byte:
		data := make([]byte, pick(g, g.IntN(5), g.IntN(200)))
		for i := range data {
			data[i] = byte(g.Uint32())
		}
		return protoreflect.ValueOf(data)
	}
	panic("the tests lack the kind of " + f.FullName())
}
