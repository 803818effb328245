package frontend

import (
	"bytes"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/netio/apiserver/apitest"
)

var someBytes = rapid.SliceOfN(rapid.Byte(), 0, 40)

func marshal(t interface{ Fatal(...any) }, m proto.Message) []byte {
	b, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestCodec_ReadsPutsAsTheLibraryDoes(t *testing.T) {
	c := newCodec()
	rapid.Check(t, func(t *rapid.T) {
		want := &pb.PutRequest{
			Key: someBytes.Draw(t, "key"), Value: someBytes.Draw(t, "value"), Lease: rapid.Int64().Draw(t, "lease"),
			PrevKv: rapid.Bool().Draw(t, "prev"), IgnoreValue: rapid.Bool().Draw(t, "value ignored"), IgnoreLease: rapid.Bool().Draw(t, "lease ignored"),
		}
		got := &pb.PutRequest{}
		if err := c.Unmarshal(pieces(t, marshal(t, want)), got); err != nil || !proto.Equal(got, want) {
			t.Fatalf("got %v, error %v; want %v", got, err, want)
		}
	})
}

// sameTxn fails unless a transaction is read as the library reads it.
func sameTxn(t interface{ Errorf(string, ...any) }, data []byte) (read bool) {
	got, want := &pb.TxnRequest{}, &pb.TxnRequest{}
	if !decodeTxn(data, got) {
		return false
	}
	if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(data, want); err != nil || !proto.Equal(got, want) {
		t.Errorf("transaction %v; the library has %v, %v", got, want, err)
	}
	return true
}

func TestCodec_ReadsTransactionsAsTheLibraryDoes(t *testing.T) {
	number := rapid.Int64()
	compare := rapid.Custom(func(t *rapid.T) *pb.Compare {
		c := &pb.Compare{Result: pb.Compare_CompareResult(rapid.Int32Range(0, 3).Draw(t, "result")), Key: someBytes.Draw(t, "key"), RangeEnd: someBytes.Draw(t, "end")}
		switch c.Target = pb.Compare_CompareTarget(rapid.Int32Range(0, 4).Draw(t, "target")); c.Target {
		case pb.Compare_VERSION:
			c.TargetUnion = &pb.Compare_Version{Version: number.Draw(t, "version")}
		case pb.Compare_CREATE:
			c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: number.Draw(t, "create")}
		case pb.Compare_MOD:
			c.TargetUnion = &pb.Compare_ModRevision{ModRevision: number.Draw(t, "mod")}
		case pb.Compare_VALUE:
			c.TargetUnion = &pb.Compare_Value{Value: someBytes.Draw(t, "value")}
		case pb.Compare_LEASE:
			c.TargetUnion = &pb.Compare_Lease{Lease: number.Draw(t, "lease")}
		}
		return c
	})
	op := rapid.Custom(func(t *rapid.T) *pb.RequestOp {
		if rapid.Bool().Draw(t, "put") {
			return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{
				Key: someBytes.Draw(t, "key"), Value: someBytes.Draw(t, "value"), Lease: number.Draw(t, "lease"), PrevKv: rapid.Bool().Draw(t, "prev")}}}
		}
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{
			Key: someBytes.Draw(t, "key"), RangeEnd: someBytes.Draw(t, "end"), Limit: number.Draw(t, "limit")}}}
	})
	rapid.Check(t, func(t *rapid.T) {
		ops := rapid.SliceOfN(op, 0, 3)
		want := &pb.TxnRequest{Compare: rapid.SliceOfN(compare, 0, 3).Draw(t, "compare"), Success: ops.Draw(t, "success"), Failure: ops.Draw(t, "failure")}
		data := marshal(t, want)
		if !sameTxn(t, data) {
			t.Errorf("%v is left to the library", want)
		}
		// Damaged, it is another message, or none.
		for range 3 {
			if len(data) > 0 {
				data[rapid.IntRange(0, len(data)-1).Draw(t, "at")] = rapid.Byte().Draw(t, "byte")
			}
			sameTxn(t, data)
		}
	})
	// What is rare is left to the library.
	rare := &pb.TxnRequest{Success: []*pb.RequestOp{{}}}
	got := &pb.TxnRequest{}
	if err := newCodec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(marshal(t, rare))}, got); err != nil || !proto.Equal(got, rare) {
		t.Errorf("got %v, error %v", got, err)
	}
}

func TestCodec_ReadsRangesAsTheLibraryDoes(t *testing.T) {
	c := newCodec()
	rapid.Check(t, func(t *rapid.T) {
		number := func(name string) int64 { return rapid.Int64().Draw(t, name) }
		flag := func(name string) bool { return rapid.Bool().Draw(t, name) }
		want := &pb.RangeRequest{
			Key: someBytes.Draw(t, "key"), RangeEnd: someBytes.Draw(t, "end"), Limit: number("limit"), Revision: number("revision"),
			SortOrder:    pb.RangeRequest_SortOrder(rapid.Int32().Draw(t, "order")),
			SortTarget:   pb.RangeRequest_SortTarget(rapid.Int32().Draw(t, "target")),
			Serializable: flag("serializable"), KeysOnly: flag("keys only"), CountOnly: flag("count only"),
			MinModRevision: number("a"), MaxModRevision: number("b"), MinCreateRevision: number("c"), MaxCreateRevision: number("d"),
		}
		got := &pb.RangeRequest{}
		if err := c.Unmarshal(pieces(t, marshal(t, want)), got); err != nil || !proto.Equal(got, want) {
			t.Fatalf("got %v, error %v; want %v", got, err, want)
		}
	})
}

func TestCodec_RenewsAsTheLibraryDoes(t *testing.T) {
	c := newCodec()
	rapid.Check(t, func(t *rapid.T) {
		number := func(name string) int64 { return rapid.Int64().Draw(t, name) }
		want := &pb.LeaseKeepAliveRequest{ID: number("id")}
		got := &pb.LeaseKeepAliveRequest{}
		if err := c.Unmarshal(pieces(t, marshal(t, want)), got); err != nil || !proto.Equal(got, want) {
			t.Fatalf("got %v, error %v; want %v", got, err, want)
		}
		answer := &pb.LeaseKeepAliveResponse{ID: number("id"), TTL: number("ttl")}
		if rapid.Bool().Draw(t, "with header") {
			answer.Header = responseHeader{rapid.Uint64().Draw(t, "cluster"), rapid.Uint64().Draw(t, "member"), rapid.Uint64().Draw(t, "term"), number("revision")}.message()
		}
		data, err := c.Marshal(answer)
		if err != nil {
			t.Fatal(err)
		}
		sent := &pb.LeaseKeepAliveResponse{}
		if err := proto.Unmarshal(data.Materialize(), sent); err != nil || !proto.Equal(sent, answer) {
			t.Fatalf("sent %v, error %v; want %v", sent, err, answer)
		}
	})
}

// pieces cuts data as it may come from a connection.
func pieces(t *rapid.T, data []byte) mem.BufferSlice {
	cut := rapid.IntRange(0, len(data)).Draw(t, "cut")
	return mem.BufferSlice{mem.SliceBuffer(data[:cut]), mem.SliceBuffer(data[cut:])}
}

func TestCodec_WritesPutsAsTheLibraryDoes(t *testing.T) {
	c := newCodec()
	rapid.Check(t, func(t *rapid.T) {
		want := &pb.PutResponse{Header: responseHeader{rapid.Uint64().Draw(t, "cluster"), rapid.Uint64().Draw(t, "member"), rapid.Uint64().Draw(t, "term"), rapid.Int64().Draw(t, "revision")}.message()}
		if rapid.Bool().Draw(t, "previous") {
			want.PrevKv = &mvccpb.KeyValue{Key: someBytes.Draw(t, "key"), Value: someBytes.Draw(t, "value"), ModRevision: rapid.Int64().Draw(t, "mod")}
		}
		data, err := c.Marshal(want)
		if err != nil {
			t.Fatal(err)
		}
		got := &pb.PutResponse{}
		if err := proto.Unmarshal(data.Materialize(), got); err != nil || !proto.Equal(got, want) {
			t.Fatalf("got %v, error %v; want %v", got, err, want)
		}
	})
}

func TestCodec_WritesBackupsAsTheLibraryDoes(t *testing.T) {
	c := newCodec()
	rapid.Check(t, func(t *rapid.T) {
		m := &pb.SnapshotResponse{
			RemainingBytes: rapid.Uint64().Draw(t, "remaining"), Blob: someBytes.Draw(t, "blob"),
			Version: rapid.SampledFrom([]string{"", "3.7.0"}).Draw(t, "version"),
		}
		if rapid.Bool().Draw(t, "header") {
			m.Header = &pb.ResponseHeader{Revision: rapid.Int64().Draw(t, "revision")}
		}
		want, _ := proto.Marshal(m)
		if got, err := c.Marshal(m); err != nil || !bytes.Equal(got.Materialize(), want) {
			t.Fatalf("got %x, error %v; want %x", got.Materialize(), err, want)
		}
	})
}

func TestCodec_WritesTransactionsAsTheLibraryDoes(t *testing.T) {
	c := newCodec()
	header := rapid.Custom(func(t *rapid.T) *pb.ResponseHeader {
		n := rapid.SliceOfN(rapid.Uint64(), 4, 4).Draw(t, "numbers")
		return responseHeader{n[0], n[1], n[2], int64(n[3])}.message()
	})
	rapid.Check(t, func(t *rapid.T) {
		want := &pb.TxnResponse{Header: header.Draw(t, "header"), Succeeded: rapid.Bool().Draw(t, "ok")}
		for range rapid.IntRange(0, 3).Draw(t, "operations") {
			put := &pb.PutResponse{Header: header.Draw(t, "header of a put")}
			op := &pb.ResponseOp{Response: &pb.ResponseOp_ResponsePut{ResponsePut: put}}
			switch rapid.IntRange(0, 9).Draw(t, "kind") {
			case 7:
				put.Header = nil
			case 8:
				put.PrevKv = &mvccpb.KeyValue{Key: someBytes.Draw(t, "key")}
			case 9:
				op.Response = &pb.ResponseOp_ResponseRange{ResponseRange: &pb.RangeResponse{Count: 1}}
			}
			want.Responses = append(want.Responses, op)
		}
		data, err := c.Marshal(want)
		if encoded, _ := proto.Marshal(want); err != nil || !bytes.Equal(data.Materialize(), encoded) {
			t.Fatalf("%v is written as %x, error %v; want %x", want, data.Materialize(), err, encoded)
		}
	})
}

func TestEncodeRange_IsTheMessage(t *testing.T) {
	b := apitest.NewSingle()
	for i := range 50 {
		b.Apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte{'k', byte(i)}, Value: make([]byte, i*i), Lease: 0}})
	}
	v := b.AcquireView()
	defer v.Release()
	for _, r := range []*pb.RangeRequest{
		{Key: []byte{'k', 3}},
		{Key: []byte("none")},
		{Key: []byte("k"), RangeEnd: []byte("l")},
		{Key: []byte("k"), RangeEnd: []byte("l"), Limit: 7},
		{Key: []byte("k"), RangeEnd: []byte("l"), KeysOnly: true},
		{Key: []byte("k"), RangeEnd: []byte("l"), CountOnly: true},
		{Key: []byte{0}, RangeEnd: []byte{0}, SortOrder: pb.RangeRequest_DESCEND, SortTarget: pb.RangeRequest_MOD},
	} {
		result, err := v.Range(r)
		if err != nil {
			t.Fatal(err)
		}
		h := responseHeader{1 << 63, 2, 3, v.Revision()}
		want := result.Response()
		want.Header = h.message()
		got := &pb.RangeResponse{}
		data := encodeRange(h, result).data
		if err := proto.Unmarshal(data.Materialize(), got); err != nil || !proto.Equal(got, want) {
			t.Errorf("%v: got %v, error %v; want %v", r, got, err, want)
		}
	}
}

// FuzzDecode holds that what is no message is refused where the library refuses it, and that nothing else differs.
func FuzzDecode(f *testing.F) {
	f.Add([]byte{0x0a, 1, 'k', 0x12, 1, 'v', 0x18, 5, 0x20, 1})
	f.Add([]byte{0x0a, 0xff, 0xff})
	f.Add([]byte{0x0b, 0x0c})
	f.Add([]byte{0x08, 1, 0x15, 1, 2, 3, 4})
	f.Fuzz(func(t *testing.T, data []byte) {
		put, wantPut := &pb.PutRequest{}, &pb.PutRequest{}
		err, wantErr := decodePut(data, put), proto.Unmarshal(data, wantPut)
		wantPut.ProtoReflect().SetUnknown(nil)
		if (err == nil) != (wantErr == nil) || err == nil && !proto.Equal(put, wantPut) {
			t.Errorf("put %v, error %v; the library has %v, %v", put, err, wantPut, wantErr)
		}
		sameTxn(t, data)
		r, wantRange := &pb.RangeRequest{}, &pb.RangeRequest{}
		err, wantErr = decodeRange(data, r), proto.Unmarshal(data, wantRange)
		wantRange.ProtoReflect().SetUnknown(nil)
		if (err == nil) != (wantErr == nil) || err == nil && !proto.Equal(r, wantRange) {
			t.Errorf("range %v, error %v; the library has %v, %v", r, err, wantRange, wantErr)
		}
	})
}

// message is the header as the library encodes it.
func (h responseHeader) message() *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: h.Cluster, MemberId: h.Member, Revision: h.Revision, RaftTerm: h.Term}
}
