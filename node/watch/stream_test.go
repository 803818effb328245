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
