package services

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/door/doortest"
)

// A client whose stream this side ends is told why. "Canceled" would be its own word: it has not cancelled anything, and would not try again.

func TestRangeStream_EndedWhileItWaitsSaysWhy(t *testing.T) {
	b := doortest.NewSingle()
	b.Stuck = make(chan struct{})
	d, address := openedServer(t, b, nil)
	stream, err := pb.NewKVClient(doortest.Dial(t, address).ActiveConnection()).RangeStream(doortest.Bounded(t), &pb.RangeRequest{Key: []byte("k")})
	if err != nil {
		t.Fatal(err)
	}
	doortest.Until(t, doortest.Bounded(t), "the stream is open", func() bool { return d.underWay.Load() == 1 })
	if err := closed(d, doortest.Bounded(t)); err != nil {
		t.Error(err)
	}
	if _, err := stream.Recv(); status.Convert(err).Message() != rpctypes.ErrorDesc(rpctypes.ErrGRPCStopped) {
		t.Errorf("error %v, want %v", err, rpctypes.ErrGRPCStopped)
	}
}

func TestObserve_EndedWhileItSendsSaysWhy(t *testing.T) {
	b := doortest.NewSingle()
	b.Apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("e/1"), Lease: b.Grant(1)}})
	d, _ := openedServer(t, b, nil)
	defer closed(d, context.Background())
	ctx := doortest.Bounded(t)
	stream, err := v3electionpb.NewElectionClient(d.Inside()).Observe(ctx, &v3electionpb.LeaderRequest{Name: []byte("e")})
	if err != nil {
		t.Fatal(err)
	}
	_, _ = stream.Header() // the first answer waits for its client
	d.EndStreams()
	doortest.Until(t, ctx, "the observer is forgotten", func() (none bool) {
		b.InTurn(func() { none = b.Hub.Stats().Interests == 0 })
		return none
	})
	for err == nil {
		_, err = stream.Recv()
	}
	if status.Convert(err).Message() != rpctypes.ErrorDesc(rpctypes.ErrGRPCStopped) {
		t.Errorf("error %v, want %v", err, rpctypes.ErrGRPCStopped)
	}
}
