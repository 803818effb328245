package apiserver

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"golang.org/x/net/http2"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/http2/frametest"
)

// A client that is short of processor time reads the GOAWAY late, and sends a write before that.
func TestClose_AnswersAClientThatHasNotReadTheGoAway(t *testing.T) {
	d, address := openedAPIServer(t, apitest.NewSingle(), nil)
	c := frametest.Dial(t, address)
	if _, err := c.Next(); err != nil {
		t.Fatal(err)
	}
	closed := make(chan error, 1)
	go func() { closed <- d.Close(apitest.TimeoutContext(t)) }()
	time.Sleep(500 * time.Millisecond)

	c.Call(1, "/etcdserverpb.KV/Put", "\x0a\x01k")
	if a, err := c.Await(1); err != nil || a.Reset != "" {
		t.Fatalf("the write is cut off: %v, %v", a, err)
	}
	c.Conn.Close()
	if err := <-closed; err != nil {
		t.Error(err)
	}
}

func TestDrain_ASilentIdleClientDoesNotDelayTheClose(t *testing.T) {
	suite.Long(t, suite.RealTime)
	d, address := openedAPIServer(t, apitest.NewSingle(), nil)
	c := frametest.Dial(t, address)
	if _, err := c.Next(); err != nil {
		t.Fatal(err)
	}
	d.Drain(apitest.TimeoutContext(t))
	// The second GOAWAY would follow only the timeout of the ping that this client ignores.
	goAways := 0
	for frames := http2.NewFramer(nil, c.Conn); ; {
		f, err := frames.ReadFrame()
		if err != nil {
			break
		}
		if f.Header().Type == http2.FrameGoAway {
			goAways++
		}
	}
	if err := d.Close(apitest.TimeoutContext(t)); err != nil || goAways != 1 {
		t.Errorf("%d GOAWAY frames, want 1; error %v", goAways, err)
	}
}

func TestDrain_EndsLockWaitsAndLeavesStreamsAlone(t *testing.T) {
	b, ctx := apitest.NewSingle(), apitest.TimeoutContext(t)
	d, address := openedAPIServer(t, b, nil)
	client := apitest.Dial(t, address)
	defer d.Close(ctx)
	defer client.Close()
	locks := v3lockpb.NewLockClient(client.ActiveConnection())
	holder, waiter := b.Grant(60), b.Grant(61)
	if _, err := locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("l"), Lease: holder}); err != nil {
		t.Fatal(err)
	}
	renewals, err := pb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(ctx)
	if err != nil {
		t.Fatal(err)
	}
	go locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("l"), Lease: waiter})
	apitest.Until(t, ctx, "the second call waits", func() bool {
		got, err := client.Get(ctx, "l/", clientv3.WithPrefix())
		return err == nil && got.Count == 2
	})

	d.Drain(ctx)
	deleted := b.Apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{
		Key: []byte("l/"), RangeEnd: []byte("l0")}}).Response.(*pb.DeleteRangeResponse).Deleted
	if deleted != 1 {
		t.Errorf("the queue had %d keys, want only the holder's", deleted)
	}
	_ = renewals.Send(&pb.LeaseKeepAliveRequest{ID: holder}) // Recv has the error
	if renewed, err := renewals.Recv(); err != nil || renewed.TTL <= 0 {
		t.Errorf("a renewal after the drain: %v, error %v", renewed, err)
	}
}

func TestDrain_WaitsForAJSONRequestThatIsArriving(t *testing.T) {
	d, address := openedAPIServer(t, apitest.NewSingle(), nil)
	defer d.Close(apitest.TimeoutContext(t))
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	const body = `{"key":"aw=="}`
	fmt.Fprintf(c, "POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\n"+
		"Content-Length: %d\r\n\r\n", len(body))
	responses := bufio.NewReader(c)
	if _, err := http.ReadResponse(responses, nil); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if d.Drain(ctx); ctx.Err() == nil {
		t.Error("the drain ends before the request")
	}
	fmt.Fprint(c, body)
	if r, err := http.ReadResponse(responses, nil); err != nil || r.StatusCode != http.StatusOK {
		t.Errorf("response %v, error %v", r, err)
	}
}
