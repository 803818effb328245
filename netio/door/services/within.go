package services

import (
	"context"
	"io"
	"net"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/door/wire"
	"github.com/detcd/detcd/netio/shares"
)

// Invoke makes a unary call for the gateway, without a connection: see rpcserver.Server.Invoke.
func (srv *Server) Invoke(
	ctx context.Context, method string, request, answer any, options ...grpc.CallOption,
) error {
	ctx = peer.NewContext(ctx, &peer.Peer{Addr: pipeAddress{}})
	return srv.inside.Invoke(ctx, method, request, answer, options...)
}

// Watches is the Watch service for callers in this process, which is the gateway. It is what they would have over a connection: the same handler, behind the same interceptor. But a
// message is handed over as it is. So a large event is not copied for each stream that is told of it, and a stream whose caller does not take the next message costs nothing.
func (srv *Server) Watches() pb.WatchClient { return watches{srv} }

type watches struct{ server *Server }

// watchInfo names the method for the interceptor.
var watchInfo = &grpc.StreamServerInfo{FullMethod: pb.Watch_Watch_FullMethodName, IsClientStream: true, IsServerStream: true}

// Watch implements pb.WatchClient. The stream ends with ctx.
func (w watches) Watch(ctx context.Context, _ ...grpc.CallOption) (pb.Watch_WatchClient, error) {
	said, _ := metadata.FromOutgoingContext(ctx)
	inner, cancel := context.WithCancel(metadata.NewIncomingContext(peer.NewContext(ctx, &peer.Peer{Addr: pipeAddress{}}), said))
	p := &pipe{requests: make(chan *pb.WatchRequest), answers: make(chan *pb.WatchResponse), said: make(chan struct{}), asked: make(chan struct{}), over: make(chan struct{})}
	go func() {
		defer cancel()
		answering := &answeringEnd{pipe: p, ctx: inner, codec: w.server.codec, most: MessageBytes(w.server.config.Limits)}
		p.end(w.server.interceptStream(w.server, answering, watchInfo, watchHandler))
	}()
	return &askingEnd{pipe: p, ctx: ctx}, nil
}

// pipe is a stream between two goroutines.
type pipe struct {
	requests chan *pb.WatchRequest
	answers  chan *pb.WatchResponse
	// said is closed when the answers have begun, asked when no more requests come, and over when the service has ended the stream for the reason in err, a status; nil: in good order.
	said, asked, over   chan struct{}
	saidOnce, askedOnce sync.Once
	err                 error
}

func (p *pipe) begin() { p.saidOnce.Do(func() { close(p.said) }) }

func (p *pipe) end(err error) {
	if _, ok := status.FromError(err); !ok {
		err = status.FromContextError(err).Err()
	}
	p.err = err
	close(p.over)
}

// pipeAddress is where the gateway's calls come from.
type pipeAddress struct{}

var _ net.Addr = pipeAddress{}

// Network implements net.Addr.
func (pipeAddress) Network() string { return "pipe" }

func (pipeAddress) String() string { return "pipe" }

// answeringEnd is the service's end. Headers and trailers of a watch say nothing.
type answeringEnd struct {
	*pipe
	ctx   context.Context
	codec *wire.Codec
	most  int // bytes of a request
	work  *shares.Work
}

var (
	_ grpc.ServerStream = (*answeringEnd)(nil)
	_ takesTurns        = (*answeringEnd)(nil)
)

// TakeTurns implements takesTurns.
func (e *answeringEnd) TakeTurns(w *shares.Work) { e.work = w }

// Context implements grpc.ServerStream.
func (e *answeringEnd) Context() context.Context { return e.ctx }

// SetHeader implements grpc.ServerStream.
func (e *answeringEnd) SetHeader(metadata.MD) error { return nil }

// SendHeader implements grpc.ServerStream.
func (e *answeringEnd) SendHeader(metadata.MD) error {
	e.begin()
	return nil
}

// SetTrailer implements grpc.ServerStream.
func (e *answeringEnd) SetTrailer(metadata.MD) {}

// SendMsg implements grpc.ServerStream. It returns when the caller has taken the answer.
func (e *answeringEnd) SendMsg(m any) error {
	r, err := e.codec.WatchResponse(m.(*wire.Encoded))
	if err != nil {
		return status.Error(codes.Internal, err.Error())
	}
	e.begin()
	e.work.Pause()
	select {
	case e.answers <- r:
		return nil
	case <-e.ctx.Done():
		return status.FromContextError(e.ctx.Err()).Err()
	}
}

// RecvMsg implements grpc.ServerStream.
func (e *answeringEnd) RecvMsg(m any) error {
	select {
	case r := <-e.requests:
		size := proto.Size(r)
		if size > e.most {
			return status.Errorf(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d)", size, e.most)
		}
		e.codec.Received.Add(uint64(size))
		m.(*pb.WatchRequest).RequestUnion = r.RequestUnion
		return nil
	case <-e.asked:
		return io.EOF
	case <-e.ctx.Done():
		return status.FromContextError(e.ctx.Err()).Err()
	}
}

// askingEnd is the caller's end.
type askingEnd struct {
	*pipe
	ctx context.Context
}

var _ pb.Watch_WatchClient = (*askingEnd)(nil)

// Context implements grpc.ClientStream.
func (e *askingEnd) Context() context.Context { return e.ctx }

// Header implements grpc.ClientStream. It waits until the answers begin. Where the stream ends before that, its error is the stream's.
func (e *askingEnd) Header() (metadata.MD, error) {
	select {
	case <-e.said:
		return nil, nil
	case <-e.over:
	case <-e.ctx.Done():
		return nil, status.FromContextError(e.ctx.Err()).Err()
	}
	select {
	case <-e.said:
		return nil, nil
	default:
		return nil, e.err
	}
}

// Trailer implements grpc.ClientStream.
func (e *askingEnd) Trailer() metadata.MD { return nil }

// CloseSend implements grpc.ClientStream.
func (e *askingEnd) CloseSend() error {
	e.askedOnce.Do(func() { close(e.asked) })
	return nil
}

// Send implements pb.Watch_WatchClient. The request belongs to the service from now on. After the stream's end the error is io.EOF, as gRPC's is: Recv says why.
func (e *askingEnd) Send(r *pb.WatchRequest) error {
	select {
	case e.requests <- r:
		return nil
	case <-e.over:
		return io.EOF
	case <-e.ctx.Done():
		return io.EOF
	}
}

// SendMsg implements grpc.ClientStream.
func (e *askingEnd) SendMsg(m any) error { return e.Send(m.(*pb.WatchRequest)) }

// Recv implements pb.Watch_WatchClient. What it returns may be shared with other streams, and must not be changed.
func (e *askingEnd) Recv() (*pb.WatchResponse, error) {
	select {
	case r := <-e.answers:
		return r, nil
	case <-e.over:
		if e.err == nil {
			return nil, io.EOF
		}
		return nil, e.err
	case <-e.ctx.Done():
		return nil, status.FromContextError(e.ctx.Err()).Err()
	}
}

// RecvMsg implements grpc.ClientStream.
func (e *askingEnd) RecvMsg(m any) error {
	r, err := e.Recv()
	if err == nil {
		proto.Merge(m.(*pb.WatchResponse), r)
	}
	return err
}
