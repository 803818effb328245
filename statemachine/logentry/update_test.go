package logentry

import (
	"bytes"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// kubernetesWrites are a creation and an update, encoded.
func kubernetesWrites(t testing.TB) (all [][]byte) {
	key := []byte("k")
	for _, revision := range []int64{0, 300} {
		txn := &pb.TxnRequest{
			Compare: []*pb.Compare{
				{Key: key, Target: pb.Compare_MOD,
					TargetUnion: &pb.Compare_ModRevision{ModRevision: revision}},
			},
			Success: []*pb.RequestOp{
				{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: key,
					Lease: revision}}},
			},
		}
		if revision > 0 {
			txn.Failure = []*pb.RequestOp{
				{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}},
			}
		}
		r := &pb.InternalRaftRequest{Txn: txn}
		data, err := proto.MarshalOptions{Deterministic: true}.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, data)
	}
	return all
}

// readsAsTheLibrary fails if decodeUpdate accepts data, and package proto decodes it differently.
func readsAsTheLibrary(t *testing.T, data []byte) {
	got := decodeUpdate(data)
	want := &pb.InternalRaftRequest{}
	if err := proto.Unmarshal(data, want); got != nil && (err != nil || !proto.Equal(got, want)) {
		t.Fatalf("%x is read as %v, and by the library as %v (%v)", data, got, want, err)
	}
	if want.Txn != nil && fieldsSet(want) == 1 {
		writesAsTheLibrary(t, want)
	}
}

func fieldsSet(m proto.Message) (n int) {
	m.ProtoReflect().Range(func(protoreflect.FieldDescriptor, protoreflect.Value) bool {
		n++
		return true
	})
	return n
}

func writesAsTheLibrary(t *testing.T, r *pb.InternalRaftRequest) {
	want, err := proto.MarshalOptions{Deterministic: true}.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	got := appendRequest(nil, r)
	if !bytes.Equal(got, protowire.AppendBytes(nil, want)) || RequestSize(r) != len(want) {
		t.Fatalf("%v is written as %x of size %d, and by the library as %x", r, got,
			RequestSize(r), want)
	}
}

// No field gets lost, also none that a later version of the API adds to these messages.
func TestUpdate_IsWrittenWithEachField(t *testing.T) {
	parts := func(r *pb.InternalRaftRequest) []proto.Message {
		return []proto.Message{r.Txn, r.Txn.Compare[0], r.Txn.Success[0].GetRequestPut(),
			r.Txn.Failure[0].GetRequestRange()}
	}
	plain := decodeUpdate(kubernetesWrites(t)[1])
	if _, byHand := asUpdate(plain); !byHand {
		t.Error("an update is left to the library")
	}
	for i, part := range parts(plain) {
		fields := part.ProtoReflect().Descriptor().Fields()
		for n := range fields.Len() {
			r := proto.CloneOf(plain)
			field := fields.Get(n)
			m := parts(r)[i].ProtoReflect()
			switch field.Kind() {
			case protoreflect.MessageKind:
				m.Mutable(field).List().AppendMutable()
			case protoreflect.BoolKind:
				m.Set(field, protoreflect.ValueOfBool(true))
			case protoreflect.EnumKind:
				m.Set(field, protoreflect.ValueOfEnum(1))
			case protoreflect.BytesKind:
				m.Set(field, protoreflect.ValueOfBytes(make([]byte, 200)))
			default:
				m.Set(field, protoreflect.ValueOfInt64(-1))
			}
			writesAsTheLibrary(t, r)
		}
	}
}

func TestDecodeUpdate_WithAnyByteChanged(t *testing.T) {
	for _, data := range kubernetesWrites(t) {
		if decodeUpdate(data) == nil {
			t.Errorf("%x is left to the library", data)
		}
		for at := range data {
			readsAsTheLibrary(t, data[:at])
			for b := range 256 {
				changed := bytes.Clone(data)
				changed[at] = byte(b)
				readsAsTheLibrary(t, changed)
			}
		}
	}
}

func FuzzDecodeUpdate(f *testing.F) {
	for _, data := range kubernetesWrites(f) {
		f.Add(data)
	}
	f.Fuzz(readsAsTheLibrary)
}
