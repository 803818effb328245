package frontend

import (
	"testing"
	"unsafe"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/watch"
)

// Who is in the same process gets the message that a client would read, and shares its large values.
func TestCodec_WatchResponseIsWhatAClientReads(t *testing.T) {
	want := &pb.WatchResponse{Events: []*mvccpb.Event{
		{Kv: &mvccpb.KeyValue{Key: []byte("k"), Value: make([]byte, 100_000), CreateRevision: 3, ModRevision: 500, Version: 2, Lease: -7}, PrevKv: &mvccpb.KeyValue{Key: []byte("k"), ModRevision: 3}},
		{Type: mvccpb.Event_DELETE, Kv: &mvccpb.KeyValue{Key: []byte("l"), ModRevision: 500}},
	}}
	events, err := proto.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	encoder := &watchEncoder{}
	encoded := encoder.Encode(responseHeader{Cluster: 1, Member: 2, Term: 3}, &watch.Response{Revision: 500, Events: events})
	read := &pb.WatchResponse{}
	if err := proto.Unmarshal(encoded.data.Materialize(), read); err != nil {
		t.Fatal(err)
	}
	got := &pb.WatchResponse{}
	err = DecodeResponse(encoded.data, got)
	if err != nil || !proto.Equal(got, read) || len(got.GetEvents()) != 2 {
		t.Fatalf("another message, error %v", err)
	}
	value := uintptr(unsafe.Pointer(unsafe.SliceData(got.GetEvents()[0].GetKv().GetValue())))
	if from := uintptr(unsafe.Pointer(unsafe.SliceData(events))); value < from || value >= from+uintptr(len(events)) {
		t.Error("the value was copied")
	}
}
