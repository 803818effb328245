package web

import (
	"runtime"
	"testing"
	"unsafe"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// Each watch has an answer of its own, and those that say the same share their text.
func TestLines_TheSameLargeEventIsTextOnce(t *testing.T) {
	told := func(change func(*pb.WatchResponse)) *pb.WatchResponse {
		r := &pb.WatchResponse{Header: &pb.ResponseHeader{Revision: 7, RaftTerm: 2}, Events: []*mvccpb.Event{
			{Kv: &mvccpb.KeyValue{Key: []byte("k"), Value: make([]byte, largeLineBytes), ModRevision: 7, CreateRevision: 3, Version: 2}},
		}}
		change(r)
		return r
	}
	same := func(*pb.WatchResponse) {}
	form := newJSONMarshaler()
	text := func(r *pb.WatchResponse) []byte {
		b, err := form.Marshal(map[string]any{"result": proto.Message(r)})
		if err != nil {
			t.Fatal(err)
		}
		if want, err := form.marshalLine(r); err != nil || string(want) != string(b) {
			t.Errorf("another answer than without sharing; error %v", err)
		}
		return b
	}
	first := text(told(same))
	for _, c := range []struct {
		what   string
		change func(*pb.WatchResponse)
		shared bool
	}{
		{"the same", same, true},
		{"another watch", func(r *pb.WatchResponse) { r.WatchId = 1 }, false},
		{"the same", same, false}, // the other one took its place
		{"a former value", func(r *pb.WatchResponse) { r.Events[0].PrevKv = &mvccpb.KeyValue{Key: []byte("k"), ModRevision: 6} }, false},
		{"another key", func(r *pb.WatchResponse) { r.Events[0].Kv.Key = []byte("l") }, false},
		{"a lease", func(r *pb.WatchResponse) { r.Events[0].Kv.Lease = 5 }, false},
		{"a small one", func(r *pb.WatchResponse) { r.Events[0].Kv.Value = nil }, false},
	} {
		if got := text(told(c.change)); (unsafe.SliceData(got) == unsafe.SliceData(first)) != c.shared {
			t.Errorf("%s: in the same memory: %v", c.what, !c.shared)
		}
	}
	runtime.KeepAlive(first)
}
