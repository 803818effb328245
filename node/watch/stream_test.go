package watch_test

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/watch"
)

func TestHandle_IgnoresWhatItDoesNotKnow(t *testing.T) {
	w := newWorld(t)
	c := w.client(watch.Options{})
	for _, r := range []*pb.WatchRequest{nil, {}, {RequestUnion: &pb.WatchRequest_CreateRequest{}}, {RequestUnion: &pb.WatchRequest_CancelRequest{}},
		{RequestUnion: &pb.WatchRequest_ProgressRequest{}}} {
		c.stream.Handle(r)
		c.due = true
	}
	if got := c.drain(); len(got) > 0 {
		t.Errorf("answered %v", got)
	}
}

// Clients use requests for progress as a barrier, and wait for an answer to each.
func TestHandle_AnswersEachRequestForProgress(t *testing.T) {
	const requests = 1000
	w := newWorld(t)
	c := w.client(watch.Options{})
	c.create(&pb.WatchCreateRequest{Key: []byte("a")})
	c.drain()
	for range requests {
		c.progress()
	}
	first := len(c.step())
	if all := first + len(c.drain()); all != requests || first == requests {
		t.Errorf("%d answers to %d requests, %d of them in one step", all, requests, first)
	}
}

// A client that never cancels its compacted watches must not grow the stream without bound.
func TestHandle_ReservesOnlyRecentCompactedIDs(t *testing.T) {
	const watches = 20_000
	w := newWorld(t)
	w.put("a", "1")
	w.put("a", "2")
	w.compact(3)
	w.catchUp()
	s := watch.NewStream(w, watch.Options{})
	for range watches {
		r := &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 2}
		s.Handle(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}})
		s.Step()
	}
	if s.Watchers() != 0 {
		t.Fatalf("%d watchers outlive the compaction", s.Watchers())
	}
	for id := range int64(watches) {
		r := &pb.WatchCancelRequest{WatchId: id}
		for range 2 {
			s.Handle(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: r}})
		}
		out, _ := s.Step()
		if age := watches - id; age <= 4096 && len(out) != 1 || age > 8192 && len(out) != 0 {
			t.Fatalf("cancelling watch %d of %d gets %d responses", id, watches, len(out))
		}
	}
}
