package apiserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/watch"
)

// dialDirect returns a connection on which only direct calls succeed.
func dialDirect(t *testing.T, server func() *Server) *grpc.ClientConn {
	direct := NewDirectClient(server, pipeAddress{})
	conn, err := grpc.NewClient("passthrough:///none",
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			return nil, errors.New("no connection")
		}),
		grpc.WithUnaryInterceptor(direct.Invoke), grpc.WithStreamInterceptor(direct.NewStream))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	direct.Bypass(conn)
	return conn
}

func openWatch(t *testing.T, ctx context.Context, conn *grpc.ClientConn) watcher {
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return watcher{stream, t}
}

func createRequest(r *pb.WatchCreateRequest) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}
}

// A member that reopens needs the memory of its old state, and its watchers must resume.
func TestDirect_AStreamOutlivesItsServer(t *testing.T) {
	var current atomic.Pointer[Server]
	b := apitest.NewSingle()
	srv, _ := openedAPIServer(t, b, nil)
	current.Store(srv)
	w := openWatch(t, apitest.TimeoutContext(t), dialDirect(t, current.Load))
	w.create(&pb.WatchCreateRequest{Key: []byte("k")})
	b.Put("k", strings.Repeat("v", 2*directResponseWindow))
	apitest.Until(t, w.Context(), "the stream stalls", w.stalled)
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	_ = current.Swap(nil).Close(expired)
	state := weak.Make(b)
	apitest.Until(t, w.Context(), "the state is freed", func() bool {
		runtime.GC()
		return state.Value() == nil
	})
	var err error
	for err == nil {
		_, err = w.Recv()
	}
	if status.Code(err) != codes.Unavailable {
		t.Errorf("the stream ends with %v", err)
	}
}

func (w watcher) stalled() bool {
	stream := w.Watch_WatchClient.(*grpc.GenericClientStream[pb.WatchRequest, pb.WatchResponse])
	return stream.ClientStream.(clientStream).responseInUse.Load()
}

// The step stands for a read from a disk that hangs.
func TestDirect_ACallerDoesNotWaitForABlockedCall(t *testing.T) {
	b := apitest.NewSingle()
	srv, _ := listeningAPIServer(t, b, nil)
	for i := range 5000 { // too many for a brief step
		b.Put(fmt.Sprint("k", i), "v")
	}
	ctx, cancel := context.WithCancel(apitest.TimeoutContext(t))
	srv.frontend.WatchStepped = func(*watch.Stream, []watch.Response, bool) {
		if srv.frontend.PermitsInUse() > 0 {
			cancel()
			<-t.Context().Done()
		}
	}
	w := openWatch(t, ctx, dialDirect(t, func() *Server { return srv }))
	all := &pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l"), StartRevision: 1}
	err := w.Send(createRequest(all))
	for err == nil {
		_, err = w.Recv()
	}
	if status.Code(err) != codes.Canceled {
		t.Errorf("the stream ends with %v", err)
	}
}

// The requests fill neither window on a connection. Their responses fill one, and then come in
// batches, from buffers that the stream reuses.
func TestDirect_AStreamBuffersLikeAConnection(t *testing.T) {
	const watchers = 5000
	b := apitest.NewSingle()
	srv, _ := listeningAPIServer(t, b, nil)
	w := openWatch(t, apitest.TimeoutContext(t), dialDirect(t, func() *Server { return srv }))
	create := createRequest(&pb.WatchCreateRequest{Key: []byte("k")})
	for range watchers {
		if err := w.Send(create); err != nil {
			t.Fatal(err)
		}
	}
	for id := range int64(watchers) {
		if r := w.next(); !r.Created || r.WatchId != id {
			t.Fatalf("got %v, want watcher %d", r, id)
		}
	}
	revision := b.Put("k", "v")
	notified := map[int64]bool{}
	for range watchers {
		r := w.next()
		if len(r.Events) != 1 || r.Events[0].Kv.ModRevision != revision || notified[r.WatchId] {
			t.Fatalf("got %v", r)
		}
		notified[r.WatchId] = true
	}
}

// On a connection, flow control makes them wait.
func TestDirect_LargeRequestsWaitForMemory(t *testing.T) {
	const puts = 16
	srv, _ := withLeastBudget(t, apitest.NewSingle())
	kv := pb.NewKVClient(dialDirect(t, func() *Server { return srv }))
	ctx := apitest.TimeoutContext(t)
	request := &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<20)}
	release := exhaust(t, srv, serve.LargeReads)
	errs := make(chan error, puts)
	for range puts {
		go func() {
			_, err := kv.Put(ctx, request)
			errs <- err
		}()
	}
	apitest.Until(t, ctx, "all puts wait", func() bool {
		waiting := srv.budget.Waiting()
		return len(waiting) > 0 && waiting[0].Requests+len(errs) == puts
	})
	short, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
	defer cancel()
	if _, err := kv.Put(short, request); status.Code(err) != codes.DeadlineExceeded {
		t.Errorf("a put with a deadline: %v", err)
	}
	release()
	for range puts {
		if err := <-errs; err != nil {
			t.Error(err)
		}
	}
	if used, _ := srv.budget.Usage(serve.Writes); used != 0 {
		t.Errorf("%d bytes are still reserved", used)
	}
}

// The member may reopen after a call has chosen its server. clientv3 repeats a write only after
// this error.
func TestDirect_AClosedServerLetsAWriteBeRepeated(t *testing.T) {
	srv, _ := openedAPIServer(t, apitest.NewSingle(), nil)
	if err := srv.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	kv := pb.NewKVClient(dialDirect(t, func() *Server { return srv }))
	_, err := kv.Put(t.Context(), &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<20)})
	used, _ := srv.budget.Usage(serve.Writes)
	if !errors.Is(err, core.ErrNotProposable) || used != 0 {
		t.Errorf("error %v, with %d bytes reserved", err, used)
	}
}
