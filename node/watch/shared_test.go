package watch_test

import (
	"bytes"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

// Two streams get the same changes. A large event has its own response, and both streams send it
// from the same memory. Small events share a response, and are copied.
func TestShared_ALargeEventIsNotCopied(t *testing.T) {
	w := newWorld(t)
	p := &latePort{world: w}
	const large = 10 << 10
	value := func(i, size int) []byte { return bytes.Repeat([]byte{byte('a' + i)}, size) }
	for i, size := range []int{10, 10, large, large, 10} {
		put := &pb.PutRequest{Key: []byte("k"), Value: value(i, size)}
		if res := applyTo(t, w.local, &pb.InternalRaftRequest{Put: put}); res.Err != nil {
			t.Fatal(res.Err)
		}
	}
	p.publish(false)
	one, other, withPrev := eventsOf(p, false), eventsOf(p, false), eventsOf(p, true)
	for _, responses := range [][]watch.Response{one, other, withPrev} {
		var counts []int
		for _, r := range responses {
			counts = append(counts, len(r.Message(nil).GetEvents()))
		}
		if want := []int{2, 1, 1, 1}; !slices.Equal(counts, want) {
			t.Fatalf("responses of %v events, want %v", counts, want)
		}
	}
	for i, r := range one {
		shared := r.Shared != nil && &r.Shared[0][0] == &other[i].Shared[0][0]
		if shared != (r.EventBytes() > large) {
			t.Errorf("response %d, of %d bytes: in the same memory: %v", i, r.EventBytes(), shared)
		}
	}
	e := withPrev[2].Message(nil).GetEvents()[0]
	if !bytes.Equal(e.Kv.Value, value(3, large)) || !bytes.Equal(e.PrevKv.Value, value(2, large)) {
		t.Errorf("the event with prev_kv is %.100v", e)
	}
	if &withPrev[2].Shared[2][0] != &one[1].Shared[0][0] {
		t.Error("prev_kv is a copy")
	}
}

// eventsOf returns the responses with events that a new stream sends for all changes of the key k.
func eventsOf(p watch.Port, prevKV bool) (all []watch.Response) {
	s := watch.NewStream(p, watch.Options{Wake: func() {}})
	defer s.Close()
	s.Handle(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte("k"), StartRevision: 2, PrevKv: prevKV}}})
	for more := true; more; {
		var out []watch.Response
		out, more = s.Step()
		for _, r := range out {
			if r.EventCount > 0 {
				all = append(all, r)
			}
		}
	}
	return all
}

// Each response of a catch-up repeats the search for its events by key. With a response for each
// event, the cost would be quadratic.
func TestShared_ASearchIsNotRepeatedForEachEvent(t *testing.T) {
	p := &barePort{m: statemachine.New()}
	const events, others = 100, 2000
	for i := range events + others {
		put := &pb.PutRequest{Key: []byte("other")}
		if i < events {
			put = &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 10<<10)}
		}
		applyTo(t, p.m, &pb.InternalRaftRequest{Put: put})
	}
	p.publish()
	responses, sent := eventsOf(p, false), 0
	for _, r := range responses {
		sent += len(r.Message(nil).GetEvents())
	}
	if sent != events || len(responses) > 2 {
		t.Errorf("%d events in %d responses, want %d in at most 2", sent, len(responses), events)
	}
}
