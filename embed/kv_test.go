package embed

import (
	"context"
	"errors"
	"net"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/test/bufconn"

	"github.com/detcd/detcd/netio/apiserver"
	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
)

// failOnce returns a client whose first call the member refuses with err, and the count of calls.
func failOnce(t *testing.T, err error) (_ *clientv3.Client, calls *int) {
	calls = new(int)
	srv, newErr := apiserver.New(apiserver.Config{Admitter: call.Admitter{
		Limits: call.DefaultLimits(),
		OnCall: func(caller call.Caller, _ string) {
			if !caller.Retries {
				t.Error("the member does not know that the client retries")
			}
		},
		Admit: func(string) error {
			*calls++
			if *calls == 1 {
				return err
			}
			return nil
		},
	}}, apitest.NewSingle())
	must(t, newErr)
	t.Cleanup(func() { must(t, srv.Close(context.Background())) })
	api := func() *apiserver.Server { return srv }
	c, newErr := newClient(api, remoteListener{bufconn.Listen(1)})
	must(t, newErr)
	t.Cleanup(func() { must(t, c.Close()) })
	return c, calls
}

// remoteListener has an address to which Admitter.Admit applies.
type remoteListener struct{ *bufconn.Listener }

func (remoteListener) Addr() net.Addr { return &net.TCPAddr{} }

func TestKVClient_RetriesAsClientv3(t *testing.T) {
	for _, c := range []struct {
		op        clientv3.Op
		err       error
		wantCalls int
	}{
		{clientv3.OpGet("k"), rpctypes.ErrGRPCTimeout, 2},
		{clientv3.OpGet("k"), rpctypes.ErrGRPCCompacted, 1},
		{clientv3.OpPut("k", "v"), core.ErrNotProposable, 2},
		{clientv3.OpPut("k", "v"), rpctypes.ErrGRPCTimeout, 1},
		{clientv3.OpDelete("k"), rpctypes.ErrGRPCTimeout, 1},
		{clientv3.OpTxn(nil, nil, nil), rpctypes.ErrGRPCTimeout, 1},
	} {
		client, calls := failOnce(t, c.err)
		_, err := client.Do(t.Context(), c.op)
		want := rpctypes.Error(c.err)
		if c.wantCalls > 1 {
			want = nil
		}
		if *calls != c.wantCalls || !errors.Is(err, want) {
			t.Errorf("after %v: %d calls and error %v, want %d", c.err, *calls, err, c.wantCalls)
		}
	}
}
