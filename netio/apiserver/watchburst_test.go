package apiserver

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

// alwaysCurrent linearizes without a wait, as the only member of a cluster does.
type alwaysCurrent struct{ *apitest.Single }

// TryLinearize implements Backend.
func (b alwaysCurrent) TryLinearize() (*statemachine.View, bool) { return b.AcquireView(), true }

// Requests that arrive together share a step. A stream without watchers ignores a progress request.
func TestWatch_ABurstKeepsItsOrder(t *testing.T) {
	const rounds = 200
	w := watched(t, apitest.TimeoutContext(t), opened(t, alwaysCurrent{apitest.NewSingle()}, nil))
	for id := range int64(rounds) {
		create := &pb.WatchCreateRequest{Key: []byte("k")}
		cancel := &pb.WatchCancelRequest{WatchId: id}
		for _, r := range []*pb.WatchRequest{
			{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}},
			{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}},
			{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: cancel}},
		} {
			if err := w.Send(r); err != nil {
				t.Fatal(err)
			}
		}
	}
	for id := range int64(rounds) {
		created, progress, canceled := w.next(), w.next(), w.next()
		if !created.Created || created.WatchId != id || progress.WatchId != watch.EveryWatch ||
			!canceled.Canceled || canceled.WatchId != id {
			t.Fatalf("watch %d: %v, then %v, then %v", id, created, progress, canceled)
		}
	}
}
