package embed

import (
	"context"
	"net"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/detcd/detcd/netio/apiserver"
)

// dialer is an in-process listener, as its clients see it.
type dialer interface {
	Addr() net.Addr
	DialContext(context.Context) (net.Conn, error)
}

// newClient returns a client that calls the API server directly. It connects to l only for a call
// that waits for a reopen, or that needs all of gRPC.
func newClient(api func() *apiserver.Server, l dialer) (*clientv3.Client, error) {
	direct := apiserver.NewDirectClient(api, l.Addr())
	dial := func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }
	c, err := clientv3.New(clientv3.Config{
		Endpoints: []string{"http://embedded"},
		DialOptions: []grpc.DialOption{
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(dial),
			grpc.WithChainUnaryInterceptor(replayFailure, direct.Invoke),
			grpc.WithChainStreamInterceptor(direct.NewStream),
		},
	})
	if err != nil {
		return nil, err
	}
	direct.Bypass(c.ActiveConnection())
	c.KV = clientv3.NewKVFromKVClient(&kvClient{clientv3.RetryKVClient(c), direct}, c)
	return c, nil
}
