//go:build !race

package services

import (
	"context"
	"io"
	"runtime"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/door/doortest"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
)

// What a call costs on its way through the services and the gate is bounded here in memory that it allocates: figures that are the same on every machine, however fast it is.
// Whoever makes a call dearer raises its bound, and says why. (The race detector has pools forget at random. So these tests are not built with it.)

// prompt is a member that answers puts at once. What its state machine takes for them is bounded there.
type prompt struct{ *doortest.Single }

// Wait implements Backend.
func (p prompt) Wait(ctx context.Context, need call.Need) call.Result {
	if need.Kind != call.Propose {
		return p.Single.Wait(ctx, need)
	}
	return call.Result{Applied: node.Applied{Response: &pb.PutResponse{Header: &pb.ResponseHeader{Revision: 2}}, Index: 9, Term: 2}}
}

// spent is what one of n calls allocates on average, after some that fill pools and grow buffers.
func spent(n int, call func()) (allocations, bytes float64) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for range n / 10 {
		call()
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range n {
		call()
	}
	runtime.ReadMemStats(&after)
	return float64(after.Mallocs-before.Mallocs) / float64(n), float64(after.TotalAlloc-before.TotalAlloc) / float64(n)
}

// bound is the most that a call may allocate.
type bound struct{ allocations, bytes float64 }

func (b bound) hold(t *testing.T, what string, allocations, bytes float64) {
	t.Helper()
	t.Logf("%s: %.2f allocations, %.0f bytes", what, allocations, bytes)
	if allocations > b.allocations || bytes > b.bytes {
		t.Errorf("%s allocates %.2f times and %.0f bytes; at most %v times and %v bytes are allowed", what, allocations, bytes, b.allocations, b.bytes)
	}
}

// said is a message as it comes from a client.
func said(t *testing.T, m proto.Message) mem.BufferSlice {
	t.Helper()
	data, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return mem.BufferSlice{mem.SliceBuffer(data)}
}

// sent does with an answer what gRPC does with it.
func (srv *Server) sent(m any) error {
	data, err := srv.codec.Marshal(m)
	data.Free()
	return err
}

// A put and a range of one key, from the request's bytes to those of the answer.
func TestCost_Calls(t *testing.T) {
	b := prompt{doortest.NewSingle()}
	key, value := []byte("/registry/pods/default/0123456789012"), make([]byte, 256)
	b.Put(string(key), string(value))
	srv, _ := openedServer(t, b, nil)
	t.Cleanup(func() { _ = closed(srv, context.Background()) })
	ctx := metadata.NewIncomingContext(context.Background(), fromGo())
	for i, c := range []struct {
		request proto.Message
		most    bound
	}{
		{&pb.RangeRequest{Key: key}, bound{10.4, 990}},             // with the answer's size, so that no version is looked at twice
		{&pb.PutRequest{Key: key, Value: value}, bound{9.4, 1020}}, // one is for the caller's patience, here and above
	} {
		request, method := said(t, c.request), &api[0].Methods[i]
		decode := func(m any) error { return srv.codec.Unmarshal(request, m) }
		allocations, bytes := spent(5000, func() {
			answer, err := method.Handler(srv, ctx, decode, nil)
			if err == nil {
				err = srv.sent(answer)
			}
			if err != nil {
				t.Fatal(err)
			}
		})
		c.most.hold(t, method.MethodName, allocations, bytes)
	}
}

// line is a stream without a network below.
type line struct {
	grpc.ServerStream
	srv      *Server
	ctx      context.Context
	requests chan mem.BufferSlice
	answers  answers
}

// answers are those of some streams.
type answers struct {
	come  chan struct{} // one for each
	ended chan error    // a stream has ended, and why
}

func newAnswers(streams int) answers {
	return answers{make(chan struct{}, streams), make(chan error, streams)}
}

// await waits for n answers.
func (a answers) await(t *testing.T, n int) {
	for range n {
		select {
		case <-a.come:
		case err := <-a.ended:
			t.Fatalf("a stream has ended: %v", err)
		}
	}
}

// Context implements grpc.ServerStream.
func (l *line) Context() context.Context { return l.ctx }

// RecvMsg implements grpc.ServerStream.
func (l *line) RecvMsg(m any) error {
	data, more := <-l.requests
	if !more {
		return io.EOF
	}
	return l.srv.codec.Unmarshal(data, m)
}

// SendMsg implements grpc.ServerStream.
func (l *line) SendMsg(m any) error {
	err := l.srv.sent(m)
	l.answers.come <- struct{}{}
	return err
}

// opens opens a stream of a service, until the test ends.
func opens(t *testing.T, srv *Server, service *grpc.ServiceDesc, a answers) *line {
	ctx, cancel := context.WithCancel(metadata.NewIncomingContext(context.Background(), fromGo()))
	l := &line{srv: srv, ctx: ctx, requests: make(chan mem.BufferSlice, 1), answers: a}
	stream, over := &service.Streams[0], make(chan struct{})
	go func() {
		defer close(over)
		a.ended <- srv.interceptStream(srv, l, &grpc.StreamServerInfo{FullMethod: "/" + service.ServiceName + "/" + stream.StreamName}, stream.Handler)
	}()
	t.Cleanup(func() {
		close(l.requests)
		cancel()
		<-over
	})
	return l
}

// An event is told to a hundred streams. So what its put takes counts for little.
func TestCost_Event(t *testing.T) {
	const streams = 100
	b := doortest.NewSingle()
	srv, _ := openedServer(t, b, nil)
	t.Cleanup(func() { _ = closed(srv, context.Background()) })
	told := newAnswers(streams)
	create := said(t, &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("/k/"), RangeEnd: []byte("/k0")}}})
	for range streams {
		opens(t, srv, &api[1], told).requests <- create
	}
	told.await(t, streams)
	value := string(make([]byte, 256))
	allocations, bytes := spent(500, func() {
		b.Put("/k/1", value)
		told.await(t, streams)
	})
	bound{5.4, 470}.hold(t, "an event", allocations/streams, bytes/streams)
}

func TestCost_KeepAlive(t *testing.T) {
	b := doortest.NewSingle()
	srv, _ := openedServer(t, b, nil)
	t.Cleanup(func() { _ = closed(srv, context.Background()) })
	l := opens(t, srv, &api[2], newAnswers(1))
	renew := said(t, &pb.LeaseKeepAliveRequest{ID: b.Grant(7)})
	allocations, bytes := spent(5000, func() {
		l.requests <- renew
		l.answers.await(t, 1)
	})
	bound{10.4, 560}.hold(t, "a keep-alive", allocations, bytes)
}
