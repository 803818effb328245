package e2e

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// Released etcd executes a unary call as soon as its message has arrived. An etcd built from this
// module does not, and fails this test: gRPC 1.85 waits for the half-close, unlike etcd's 1.83.
func TestUnary_ExecutesWithoutHalfClose(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	m := startCluster(t, 1).members[0]
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	stream := must[grpc.ClientStream](t)(
		dialRaw(t, m).NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, pb.KV_Put_FullMethodName))
	if err := stream.SendMsg(&pb.PutRequest{Key: []byte("k"), Value: []byte("v")}); err != nil {
		t.Fatal(err)
	}
	if err := stream.RecvMsg(&pb.PutResponse{}); err != nil {
		t.Fatal(err)
	}
	got := must[*clientv3.GetResponse](t)(newClient(t, m).Get(ctx, "k")).Kvs
	if len(got) != 1 || string(got[0].Value) != "v" || got[0].Version != 1 {
		t.Errorf("stored: %v", got)
	}
}
