package frontend

import (
	"bytes"
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/watch"
)

// A hand-written encoder silently drops a field that etcd's API gains. So no field is listed here:
// each response has all fields of its descriptor, and the header that node/api/call builds.
func TestEncoders_WriteEveryFieldAsProtobufDoes(t *testing.T) {
	member := apitest.NewSingle()
	status := member.Status()
	header := (&call.Chunk{Last: true, Revision: 1}).Response(status).GetRangeResponse().GetHeader()
	check := func(want proto.Message, response any) {
		t.Helper()
		name := want.ProtoReflect().Descriptor().Name()
		data, err := newCodec().Marshal(response)
		if got := data.Materialize(); err != nil || !bytes.Equal(got, marshal(t, want)) {
			t.Errorf("%s: error %v\n got %x\nwant %x\nwhich is %v",
				name, err, got, marshal(t, want), want)
		}
	}

	// These encoders take the message itself.
	put := filled(&pb.PutResponse{}, header)
	plainPut := proto.CloneOf(put)
	plainPut.PrevKv = nil // or the transaction is left to protobuf
	txn := filled(&pb.TxnResponse{Responses: []*pb.ResponseOp{
		{Response: &pb.ResponseOp_ResponsePut{ResponsePut: plainPut}}}}, header)
	if encodePuts(txn) == nil {
		t.Error("the transaction is not encoded by hand")
	}
	for _, m := range []proto.Message{put, txn,
		filled(&pb.LeaseKeepAliveResponse{}, header), filled(&pb.SnapshotResponse{}, header)} {
		check(m, m)
	}

	// The others take the member's own types. Key-values and events come from its store, so each is
	// filled after the fact: a field that the store does not set makes a difference.
	lease := member.Grant(5)
	for _, key := range []string{"a", "a", "b"} {
		member.Apply(&pb.InternalRaftRequest{
			Put: &pb.PutRequest{Key: []byte(key), Value: []byte("value"), Lease: lease}})
	}
	view := member.AcquireView()
	defer view.Release()
	result, err := view.Range(&pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("c"), Limit: 1})
	if err != nil {
		t.Fatal(err)
	}
	ranged := filled(&pb.RangeResponse{Count: 2}, header)
	ranged.Kvs[0] = filled(result.Response().GetKvs()[0], header)
	check(ranged, encodeRange(headerOf(ranged.Header), result))
	chunk := &call.Chunk{Result: result, Last: true, Revision: header.Revision, Count: 2, More: true}
	check(filled(&pb.RangeStreamResponse{RangeResponse: ranged}, header),
		encodeChunk(chunk, status))

	events := updateAndDelete(t, member, "a", lease)
	watched := filled(&pb.WatchResponse{}, header)
	watched.Events = (&watch.Response{Events: events}).Message(nil).GetEvents()
	update, deletion := watched.Events[0], watched.Events[1]
	update.Type = deletion.Type // no event has all fields, but these two together do
	update = filled(update, header)
	filled(update.Kv, header)
	filled(update.PrevKv, header)
	update.Type = 0
	check(watched, new(watchEncoder).Encode(headerOf(watched.Header), &watch.Response{
		Revision: header.Revision, WatchID: watched.WatchId, Created: true, Canceled: true,
		Fragment: true, CompactRevision: watched.CompactRevision, CancelReason: watched.CancelReason,
		Events: events}))
}

// updateAndDelete returns the encoded events of two such requests, with previous values.
func updateAndDelete(t *testing.T, member *apitest.Single, key string, lease int64) []byte {
	var events []byte
	put := &pb.PutRequest{Key: []byte(key), Value: []byte("new"), Lease: lease}
	stream := watch.NewStream(member, watch.Options{Wake: func() {}})
	defer stream.Close()
	stream.Handle(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: put.Key, PrevKv: true}}})
	for _, r := range []*pb.InternalRaftRequest{
		nil, {Put: put}, {DeleteRange: &pb.DeleteRangeRequest{Key: put.Key}}} {
		if r != nil {
			member.Apply(r)
		}
		for more := true; more; {
			var responses []watch.Response
			responses, more = stream.Step()
			for _, response := range responses {
				events = append(events, response.Events...)
			}
		}
	}
	if n := len((&watch.Response{Events: events}).Message(nil).GetEvents()); n != 2 {
		t.Fatalf("%d events, want 2", n)
	}
	return events
}

// filled sets each unset field of m to a value that is encoded, and returns m. A header begins as a
// copy of the given one.
func filled[M proto.Message](m M, header *pb.ResponseHeader) M {
	message := m.ProtoReflect()
	fields := message.Descriptor().Fields()
	for i := range fields.Len() {
		switch f := fields.Get(i); {
		case message.Has(f):
		case f.IsList():
			list := message.Mutable(f).List()
			list.Append(sample(f, list.NewElement(), header))
		default:
			message.Set(f, sample(f, message.NewField(f), header))
		}
	}
	return m
}

// sample returns a value of the type of empty, which differs between the fields of a message.
func sample(f protoreflect.FieldDescriptor, empty protoreflect.Value,
	header *pb.ResponseHeader) protoreflect.Value {
	n := 1000 + int32(f.Number())
	switch v := empty.Interface().(type) {
	case protoreflect.Message:
		if h, ok := v.Interface().(*pb.ResponseHeader); ok {
			proto.Merge(h, header)
		}
		filled(v.Interface(), header)
		return empty
	case bool:
		return protoreflect.ValueOf(true)
	case int64:
		return protoreflect.ValueOf(int64(n))
	case uint64:
		return protoreflect.ValueOf(uint64(n))
	case string:
		return protoreflect.ValueOf(string(f.Name()))
	case []byte:
		return protoreflect.ValueOf([]byte(f.Name()))
	case protoreflect.EnumNumber:
		return protoreflect.ValueOfEnum(1)
	}
	panic(fmt.Sprintf("%s has a new type: add it here, and to the encoder", f.FullName()))
}
