package apijson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/node/inspectpb"
)

// checkAppend compares Append with the library, and reports whether it did without.
func checkAppend(t *testing.T, wire []byte, typ protoreflect.MessageType) (direct bool) {
	t.Helper()
	const before = "before"
	m, want := typ.New().Interface(), bytes.NewBufferString(before)
	wantErr := proto.Unmarshal(wire, m)
	if wantErr == nil {
		spaced, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(m)
		if err != nil || json.Compact(want, spaced) != nil {
			t.Fatal(err)
		}
	}
	got, err := Append([]byte(before), wire, typ)
	if fmt.Sprint(err) != fmt.Sprint(wantErr) || err == nil && string(got) != want.String() {
		t.Fatalf("%T, %x:\n got %s, error %v\nwant %s, error %v", m, wire, got, err, want, wantErr)
	}
	_, direct = tableOf(typ.Descriptor()).append(nil, wire)
	return direct
}

func marshal(t *testing.T, m proto.Message) []byte {
	t.Helper()
	wire, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return wire
}

func TestAppend_TranscodesEveryResponseAsProtojson(t *testing.T) {
	g := generator{rand.New(rand.NewPCG(1, 1)), true}
	for _, typ := range messageTypes(protoreflect.MethodDescriptor.Output) {
		for range 200 {
			if m := g.message(typ); !checkAppend(t, marshal(t, m), typ) {
				t.Errorf("%T needs the library: declare its fields in wire order", m)
				break
			}
		}
	}
}

// split returns the fields of a message.
func split(wire []byte) (fields [][]byte) {
	for len(wire) > 0 {
		_, _, size := protowire.ConsumeField(wire)
		fields = append(fields, wire[:size])
		wire = wire[size:]
	}
	return fields
}

// Damage also makes unknown fields, explicit zeros, two members of a oneof and invalid UTF-8.
func TestAppend_ReadsAnyWireAsTheLibrary(t *testing.T) {
	g := generator{rand.New(rand.NewPCG(2, 2)), true}
	for _, typ := range messageTypes(protoreflect.MethodDescriptor.Output) {
		for range 50 {
			wire := marshal(t, g.message(typ))
			if len(wire) == 0 {
				continue
			}
			fields := split(wire)
			i := g.IntN(len(fields))
			checkAppend(t, slices.Concat(slices.Insert(slices.Clone(fields), i, fields[i])...), typ)
			g.Shuffle(len(fields), func(i, j int) { fields[i], fields[j] = fields[j], fields[i] })
			checkAppend(t, slices.Concat(fields...), typ)
			checkAppend(t, slices.Concat(wire, marshal(t, g.message(typ))), typ)
			checkAppend(t, wire[:g.IntN(len(wire))], typ)
			for range 10 {
				damaged := slices.Clone(wire)
				damaged[g.IntN(len(wire))] = pick(g, 0, 0xff, byte(g.Uint32()))
				checkAppend(t, damaged, typ)
			}
		}
	}
}

func TestAppend_RareInput(t *testing.T) {
	infinite := &inspectpb.Series{Values: []float64{1, math.NaN(), math.Inf(1), math.Inf(-1)}}
	for _, c := range []struct {
		m    proto.Message
		wire string
	}{
		{infinite, string(marshal(t, infinite))},
		{infinite, "\x12\x00"},                                       // an empty packed list
		{infinite, "\x11\x00\x00\x00\x00\x00\x00\xf0\x3f"},           // not packed
		{&pb.HashResponse{}, "\x10\x80\x80\x80\x80\x10"},             // 0 in 32 bits
		{&pb.RangeResponse{}, "\x18\x00\x20\x00"},                    // explicit zeros
		{&pb.RangeResponse{}, "\x20\x01\x20\x00"},                    // replaced by zero
		{&pb.ResponseOp{}, "\x0a\x00\x12\x00"},                       // both of a oneof
		{&pb.WatchResponse{}, "\x32\x01\xff"},                        // invalid UTF-8
		{&pb.AuthUserListResponse{}, "\x12\x00\x12\x03\xed\xa0\x80"}, // a surrogate
	} {
		checkAppend(t, []byte(c.wire), c.m.ProtoReflect().Type())
	}
}
