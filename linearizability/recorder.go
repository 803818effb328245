// Package linearizability checks that an etcd-compatible cluster keeps its guarantees.
//
// A [Recorder] records your clients' calls and watches. [Recording.Check] judges them by the
// responses alone, and gives a [Result] with one of three values of [Verdict]. [Recording.Save] and
// [Load] share the files of `detcdctl check linearizability`.
//
// This package stays compatible between releases. Its subpackages do not: search has the
// algorithm, and the others serve detcd's simulator (see package observed).
package linearizability

import (
	"context"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/search"
)

// Recorder records the key-value calls and the watches of any number of clients, on one clock. It
// is safe for concurrent use, and keeps every message in memory.
type Recorder struct {
	start time.Time

	mu      sync.Mutex
	history search.History
}

// NewRecorder returns a Recorder whose clock starts now.
func NewRecorder() *Recorder { return &Recorder{start: time.Now()} }

func (r *Recorder) now() int64 { return int64(time.Since(r.start)) }

// DialOptions returns the options that record a gRPC connection, for clientv3.Config or
// grpc.NewClient. Reports use the client's name. Each of clientv3's retries is a call of its own.
func (r *Recorder) DialOptions(client string) []grpc.DialOption {
	unary := func(ctx context.Context, method string, request, response any, conn *grpc.ClientConn,
		invoke grpc.UnaryInvoker, options ...grpc.CallOption,
	) error {
		message, _ := request.(proto.Message)
		_, err := r.Call(client, message, func() (proto.Message, error) {
			answer, _ := response.(proto.Message)
			return answer, invoke(ctx, method, request, response, conn, options...)
		})
		return err
	}
	stream := func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
		open grpc.Streamer, options ...grpc.CallOption,
	) (grpc.ClientStream, error) {
		s, err := open(ctx, desc, conn, method, options...)
		if err != nil || method != pb.Watch_Watch_FullMethodName {
			return s, err
		}
		return &watchStream{ClientStream: s, recorder: r, client: client, active: map[int64]int{}}, nil
	}
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream)}
}

// Call records one call that does not go through DialOptions, and returns the results of send.
// send must send the request at most once. After an error, a write may still take effect at any
// time. Only Range, Put, DeleteRange, Txn and LeaseRevoke are recorded.
func (r *Recorder) Call(
	client string, request proto.Message, send func() (proto.Message, error),
) (proto.Message, error) {
	if search.NoResponse(request) == nil {
		return send()
	}
	o := search.Operation{Client: client, Request: proto.Clone(request)}
	r.mu.Lock()
	o.Call = r.now()
	index := len(r.history.Operations)
	r.history.Operations = append(r.history.Operations, o)
	r.mu.Unlock()

	response, err := send()
	if err == nil {
		o.Return = r.now()
		o.Response = proto.Clone(response)
		r.mu.Lock()
		r.history.Operations[index] = o
		r.mu.Unlock()
	}
	return response, err
}

// Recording returns the history so far. A call in progress has an unknown outcome.
func (r *Recorder) Recording() *Recording {
	r.mu.Lock()
	defer r.mu.Unlock()
	return &Recording{history: search.History{Operations: slices.Clone(r.history.Operations),
		Watches: slices.Clone(r.history.Watches)}}
}

// watchStream records the watchers of one stream. The recorder's mutex guards it.
type watchStream struct {
	grpc.ClientStream
	recorder *Recorder
	client   string
	// requested are the watchers that the server has not confirmed yet. It does so in order.
	requested []*pb.WatchCreateRequest
	// active has the index in the history for each watch id.
	active map[int64]int
}

func (s *watchStream) SendMsg(m any) error {
	if request, _ := m.(*pb.WatchRequest); request.GetCreateRequest() != nil {
		s.recorder.mu.Lock()
		s.requested = append(s.requested, proto.CloneOf(request.GetCreateRequest()))
		s.recorder.mu.Unlock()
	}
	return s.ClientStream.SendMsg(m)
}

func (s *watchStream) RecvMsg(m any) error {
	if err := s.ClientStream.RecvMsg(m); err != nil {
		return err
	}
	if response, ok := m.(*pb.WatchResponse); ok {
		s.record(search.Delivery{At: s.recorder.now(), Response: proto.CloneOf(response)})
	}
	return nil
}

// record omits the progress notification for a whole stream: it may be older than a watcher.
func (s *watchStream) record(d search.Delivery) {
	s.recorder.mu.Lock()
	defer s.recorder.mu.Unlock()
	watches := &s.recorder.history.Watches
	id := d.Response.GetWatchId()
	if d.Response.GetCreated() && len(s.requested) > 0 {
		request := s.requested[0]
		s.requested = s.requested[1:]
		if d.Response.GetCanceled() {
			return
		}
		s.active[id] = len(*watches)
		*watches = append(*watches, search.Watch{Client: s.client, Request: request})
	}
	if i, known := s.active[id]; known {
		(*watches)[i].Deliveries = append((*watches)[i].Deliveries, d)
	}
}
