package watch_test

import (
	"slices"
	"testing"
	"unsafe"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/watch"
)

// Two streams are told of the same changes. A large one goes alone, and both have it in the same memory; small ones go together, and each stream has its own.
func TestEncodings_ALargeEventIsHeldOnce(t *testing.T) {
	w := newWorld(t)
	p := &latePort{world: w}
	put := func(size int) {
		if res := applyTo(t, w.local, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k"), Value: make([]byte, size)}}); res.Err != nil {
			t.Fatal(res.Err)
		}
	}
	const large = 100 << 10
	for _, size := range []int{10, 10, large, large, 10} {
		put(size)
	}
	p.publish(false)
	encodings := new(watch.Encodings)
	told := func(prevKV bool) []watch.Response { return toldFrom(p, encodings, 2, prevKV) }
	one, other, previous := told(false), told(false), told(true)
	counts := func(all []watch.Response) (n []int) {
		for _, r := range all {
			if n = append(n, r.EventCount); len(r.Message(nil).GetEvents()) != r.EventCount {
				t.Errorf("a response with %d events says %d", len(r.Message(nil).GetEvents()), r.EventCount)
			}
		}
		return n
	}
	want := []int{2, 1, 1, 1}
	if !slices.Equal(counts(one), want) || !slices.Equal(counts(other), want) || !slices.Equal(counts(previous), want) {
		t.Fatalf("responses of %v, %v and %v events; want %v", counts(one), counts(other), counts(previous), want)
	}
	for i := range one {
		if shared := unsafe.SliceData(one[i].Events) == unsafe.SliceData(other[i].Events); shared != (len(one[i].Events) > large) {
			t.Errorf("response %d, of %d bytes: in the same memory: %v", i, len(one[i].Events), shared)
		}
	}
	if kv := previous[2].Message(nil).GetEvents()[0].GetPrevKv(); len(kv.GetValue()) != large {
		t.Errorf("who asked for the former value was told of one with %d bytes", len(kv.GetValue()))
	}
}

// A member does not keep all large events that it has ever sent.
func TestEncodings_OnlyTheLastAreKept(t *testing.T) {
	for _, c := range []struct{ events, bytes, kept int }{{10, 1 << 20, 7}, {70, 64 << 10, 64}, {2, 9 << 20, 1}} {
		w := newWorld(t)
		p := &latePort{world: w}
		for range c.events {
			applyTo(t, w.local, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k"), Value: make([]byte, c.bytes)}})
		}
		p.publish(false)
		encodings := new(watch.Encodings)
		first := func(from int) *byte {
			return unsafe.SliceData(toldFrom(p, encodings, int64(from), false)[0].Events)
		}
		all, oldest := toldFrom(p, encodings, 2, false), c.events-c.kept
		if first(2+oldest) != unsafe.SliceData(all[oldest].Events) {
			t.Errorf("%+v: event %d is not kept", c, oldest)
		}
		if first(1+oldest) == unsafe.SliceData(all[oldest-1].Events) {
			t.Errorf("%+v: event %d is kept", c, oldest-1)
		}
	}
}

// toldFrom is the responses with events that a new stream has for a watch of the key k.
func toldFrom(p watch.Port, encodings *watch.Encodings, start int64, prevKV bool) (all []watch.Response) {
	s := watch.NewStream(p, watch.Options{Wake: func() {}, Encodings: encodings})
	defer s.Close()
	s.Handle(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte("k"), StartRevision: start, PrevKv: prevKV}}})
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
