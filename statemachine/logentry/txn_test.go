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

// mixedTxn has each kind of operation, and nested transactions in both branches.
func mixedTxn() *pb.InternalRaftRequest {
	get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{}}}
	return &pb.InternalRaftRequest{Txn: &pb.TxnRequest{
		Compare: []*pb.Compare{
			{Key: []byte("k"), RangeEnd: []byte("l"), TargetUnion: &pb.Compare_Version{}},
			{TargetUnion: &pb.Compare_Value{}}, {},
		},
		Success: ops{putOp("a"), txnOp(ops{txnOp(nil, nil), putOp("b")}, ops{putOp("c")})},
		Failure: ops{get, deleteOp("a", "b"), txnOp(nil, ops{deleteOp("d", "")})},
	}}
}

// sampleTxns are the inputs that the tests damage.
func sampleTxns(t testing.TB) [][]byte {
	mixed, err := proto.Marshal(mixedTxn())
	if err != nil {
		t.Fatal(err)
	}
	readSet := (&ReadSet{Revision: 7, LargeSize: 1025}).Encode(mixedTxn())
	return append(kubernetesWrites(t), mixed, append(bytes.Clone(mixed), readSet...))
}

// readsAsTheLibrary fails if decodeTxnRequest accepts data, and package proto disagrees.
func readsAsTheLibrary(t *testing.T, data []byte) {
	got := decodeTxnRequest(data)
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
func TestTxn_IsWrittenWithEachField(t *testing.T) {
	parts := func(r *pb.InternalRaftRequest) []proto.Message {
		return []proto.Message{
			r.Txn, r.Txn.Compare[0], r.Txn.Success[0], r.Txn.Success[0].GetRequestPut(),
			r.Txn.Failure[0].GetRequestRange(), r.Txn.Failure[1].GetRequestDeleteRange(),
			r.Txn.Success[1].GetRequestTxn(),
		}
	}
	for i, part := range parts(mixedTxn()) {
		unknown := mixedTxn()
		parts(unknown)[i].ProtoReflect().SetUnknown([]byte{15 << 3, 1})
		writesAsTheLibrary(t, unknown)
		fields := part.ProtoReflect().Descriptor().Fields()
		for n := range fields.Len() {
			r := mixedTxn()
			field := fields.Get(n)
			m := parts(r)[i].ProtoReflect()
			switch field.Kind() {
			case protoreflect.MessageKind:
				if value := m.Mutable(field); field.IsList() {
					value.List().AppendMutable()
				}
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
			data, _ := proto.Marshal(r)
			readsAsTheLibrary(t, data)
			_, encoded := new(txnEncoder).measure(r)
			if !field.IsList() && (!encoded || decodeTxnRequest(data) == nil) {
				t.Errorf("%s is left to the library", field.FullName())
			}
		}
	}
}

func TestDecodeTxn_AllocatesOnceForAKubernetesWrite(t *testing.T) {
	for _, data := range kubernetesWrites(t) {
		if allocs := testing.AllocsPerRun(10, func() { decodeTxnRequest(data) }); allocs > 1 {
			t.Errorf("%v allocations", allocs)
		}
	}
}

func TestDecodeTxn_WithAnyByteChanged(t *testing.T) {
	for _, data := range sampleTxns(t) {
		if decodeTxnRequest(data) == nil {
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

func FuzzDecodeTxn(f *testing.F) {
	for _, data := range sampleTxns(f) {
		f.Add(data)
	}
	f.Fuzz(readsAsTheLibrary)
}
