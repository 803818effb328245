package frontend

import (
	"bytes"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/watch"
)

// What goes over the wire is the message that the response stands for.
func TestWatchEncoder_WritesWhatTheResponseSays(t *testing.T) {
	h := responseHeader{Cluster: 1 << 63, Member: 2, Term: 3}
	events, err := proto.Marshal(&pb.WatchResponse{Events: []*mvccpb.Event{{Kv: &mvccpb.KeyValue{}}, {Kv: &mvccpb.KeyValue{}}}})
	if err != nil {
		t.Fatal(err)
	}
	var e watchEncoder
	responses := []watch.Response{
		{Revision: 9, Created: true},
		{WatchID: -1, Revision: 9, Created: true, Canceled: true, CancelReason: strings.Repeat("long ", 100)},
		{WatchID: 3, Revision: 10, Events: events, EventCount: 2},
		{WatchID: 4, Revision: 10, Events: events, EventCount: 2, Fragment: true},
		{WatchID: 4, Revision: 10, Events: events[:len(events)/2], EventCount: 1},
		{WatchID: 4, Revision: 11, Canceled: true, CompactRevision: 5},
	}
	responses = append(responses, responses...)
	for _, r := range responses {
		got := &pb.WatchResponse{}
		if err := proto.Unmarshal(e.Encode(h, &r).data.Materialize(), got); err != nil {
			t.Errorf("%+v: %v", r, err)
		}
		want := r.Message(&pb.ResponseHeader{ClusterId: h.Cluster, MemberId: h.Member, RaftTerm: h.Term})
		if !proto.Equal(got, want) {
			t.Errorf("%v on the wire, want %v", got, want)
		}
	}
	encode := func() {
		for i := range responses[2:4] {
			e.Encode(h, &responses[2+i])
		}
	}
	if n := testing.AllocsPerRun(10, encode); n > 0 {
		t.Errorf("%.0f allocations for watchers that share their events", n)
	}
}

// Small responses that are encoded together are the messages that each would be by itself.
func TestWatchEncoder_SmallResponsesGoTogether(t *testing.T) {
	const most = 1<<64 - 1
	h := responseHeader{Cluster: most, Member: most, Term: most}
	var out []watch.Response
	for i := range int64(1000) {
		out = append(out, watch.Response{WatchID: -1, Revision: 1<<62 + i/3, Created: true, Canceled: true, Fragment: true,
			CompactRevision: 1 << 62, CancelReason: strings.Repeat("r", int(i%200)), Events: make([]byte, i%7)})
	}
	out[500].Events = make([]byte, chunkSize.Get())
	var together, alone watchEncoder
	for len(out) > 0 {
		data, n := together.encodeSmall(newCodec(), h, out)
		if (n == 0) != (len(out[0].Events) == chunkSize.Get()) || data.Len() > chunkSize.Get() {
			t.Fatalf("%d responses in %d bytes", n, data.Len())
		}
		var want []byte
		for i := range n {
			one := alone.Encode(h, &out[i]).data.Materialize()
			prefix := Prefix(len(one), false)
			want = append(append(want, prefix[:]...), one...)
		}
		if !bytes.Equal(data.Materialize(), want) {
			t.Fatalf("%d responses are others", n)
		}
		out = out[max(n, 1):]
	}
}
