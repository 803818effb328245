package web

import (
	"bytes"
	"runtime"
	"testing"
	"unsafe"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// watchParts encodes a response as a watch stream does: its events are the second part, or a
// single one is split around its key-values.
func watchParts(t *testing.T, r *pb.WatchResponse) (data mem.BufferSlice) {
	head := proto.CloneOf(r)
	head.Events = nil
	for _, part := range []*pb.WatchResponse{head, {Events: r.Events}} {
		wire, err := proto.Marshal(part)
		if err != nil {
			t.Fatal(err)
		}
		data = append(data, mem.SliceBuffer(wire))
	}
	if len(r.Events) > 1 {
		return data
	}
	rest := data[1].ReadOnlyData()
	data = data[:1]
	for _, kv := range []*mvccpb.KeyValue{r.Events[0].Kv, r.Events[0].PrevKv} {
		if wire, _ := proto.Marshal(kv); len(wire) > 0 {
			before, after, _ := bytes.Cut(rest, wire)
			data = append(data, mem.SliceBuffer(before), mem.SliceBuffer(wire))
			rest = after
		}
	}
	return data
}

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
	var lines lineCache
	text := func(r *pb.WatchResponse) []byte {
		d := &Delivery{response: responseText{lines: &lines}}
		if err := d.Transcode(watchParts(t, r), new(pb.WatchResponse), true); err != nil {
			t.Fatal(err)
		}
		want, err := marshalResponse(r, true)
		if err != nil || string(want) != string(d.response.text) {
			t.Errorf("another answer than without sharing; error %v", err)
		}
		return d.response.text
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
		{"the first again", same, false},
		{"a second event", func(r *pb.WatchResponse) {
			r.Events = append(r.Events, &mvccpb.Event{})
		}, false},
		{"a small one", func(r *pb.WatchResponse) { r.Events[0].Kv.Value = nil }, false},
	} {
		if got := text(told(c.change)); (unsafe.SliceData(got) == unsafe.SliceData(first)) != c.shared {
			t.Errorf("%s: in the same memory: %v", c.what, !c.shared)
		}
	}
	runtime.KeepAlive(first)
}
