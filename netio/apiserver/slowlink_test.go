package apiserver

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/detcd/detcd/netio/apiserver/apitest"
)

// slowLink delivers 200 KB/s to the client.
type slowLink struct{ net.Conn }

func (l slowLink) Read(b []byte) (int, error) {
	n, err := l.Conn.Read(b)
	time.Sleep(time.Duration(n) * 5 * time.Microsecond)
	return n, err
}

// The responses take turns, and a round takes much longer than the stall timeout.
func TestBudget_ManyResponsesOnASlowLinkAreNotEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := apitest.NewSingle()
		b.Put("k", strings.Repeat("v", 30_000))
		config := testConfig()
		config.MemoryLimit = func() int64 { return 1 }
		srv, err := New(config, b)
		if err != nil {
			t.Fatal(err)
		}
		l := bufconn.Listen(16 << 10)
		defer closed(srv, context.Background())
		defer l.Close()
		go srv.conns.Serve(l, listenerScope{GRPC: true})
		conn, err := grpc.NewClient("passthrough:///member", grpc.WithDisableRetry(),
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
				c, err := l.DialContext(ctx)
				return slowLink{c}, err
			}))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		var gets sync.WaitGroup
		var report sync.Once
		for range 1000 {
			gets.Go(func() {
				_, err := pb.NewKVClient(conn).Range(t.Context(), &pb.RangeRequest{Key: []byte("k")})
				if err != nil {
					report.Do(func() { t.Error(err) })
				}
			})
		}
		time.Sleep(10 * time.Second)
		if len(srv.budget.Waiting()) == 0 {
			t.Error("no call waits for memory, so none could be evicted")
		}
		gets.Wait()
		if n := srv.budget.Evicted.Load(); n > 0 {
			t.Errorf("%d responses were evicted", n)
		}
	})
}
