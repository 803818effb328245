package apiserver

import (
	"context"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/apiserver/apitest"
)

// A client whose stream this side ends is told why. "Canceled" would be its own word: it has not cancelled anything, and would not try again.

func TestObserve_EndedWhileItSendsSaysWhy(t *testing.T) {
	b := apitest.NewSingle()
	b.Apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("e/1"), Lease: b.Grant(1)}})
	d, _ := openedServer(t, b, nil)
	defer closed(d, context.Background())
	ctx := apitest.TimeoutContext(t)
	stream, err := v3electionpb.NewElectionClient(&d.inProcess).Observe(ctx, &v3electionpb.LeaderRequest{Name: []byte("e")})
	if err != nil {
		t.Fatal(err)
	}
	_, _ = stream.Header() // the first answer waits for its client
	d.endStreams()
	for err == nil {
		_, err = stream.Recv()
	}
	apitest.Until(t, ctx, "the observer is forgotten", func() (none bool) {
		b.InTurn(func() { none = b.Watches.Stats().WatchedRanges == 0 })
		return none
	})
	if status.Convert(err).Message() != rpctypes.ErrorDesc(rpctypes.ErrGRPCStopped) {
		t.Errorf("error %v, want %v", err, rpctypes.ErrGRPCStopped)
	}
}

// A message that is cut short is an internal error for its client, which does not try again then.
func TestStreams_AreNotEndedWithinAMessage(t *testing.T) {
	b, d, address := openedWithHistory(t)
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithInitialWindowSize(64<<10))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx := apitest.TimeoutContext(t)
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	w := watcher{stream, t}
	w.create(&pb.WatchCreateRequest{Key: []byte("new")})
	b.Put("new", strings.Repeat("v", 1<<20))
	backup, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{})
	if err == nil {
		_, err = backup.Header()
	}
	apitest.Until(t, ctx, "the event waits", func() bool { return d.frontend.Watches.Pending.Load() > 0 })
	d.endStreams()
	if _, err := drain(backup, err); err != nil {
		t.Errorf("the backup: %v", err)
	}
	for err == nil {
		_, err = stream.Recv()
	}
	if status.Code(err) != codes.Unavailable {
		t.Errorf("the watch: %v", err)
	}
}

// Unlike a watch, an observer is interrupted as soon as its member stops.
func TestObserve_IsNotEndedWithinAMessage(t *testing.T) {
	b, d, address := openedWithHistory(t)
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	b.Put("election/1", strings.Repeat("v", 1<<20))
	stream, err := v3electionpb.NewElectionClient(conn).Observe(apitest.TimeoutContext(t),
		&v3electionpb.LeaderRequest{Name: []byte("election")})
	if err == nil {
		_, err = stream.Header() // the message has begun, and waits for flow control
	}
	if err != nil {
		t.Fatal(err)
	}
	d.endStreams()
	if _, err := stream.Recv(); err != nil {
		t.Errorf("the message is cut short: %v", err)
	}
}
