package apiserver

import (
	"cmp"
	"context"
	"math"
	"net"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/apiserver/web"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/core"
)

// inProcessConn is an in-process client connection. It behaves like a network connection, but does
// not copy a large event for each of the gateway's streams.
type inProcessConn struct {
	srv *Server
	// ctx ends with Close. mu orders running.Add with refusing.
	ctx      context.Context
	cancel   context.CancelFunc
	mu       sync.Mutex
	refusing bool
	running  sync.WaitGroup
}

var _ grpc.ClientConnInterface = (*inProcessConn)(nil)

var errStopped = status.Error(codes.Unavailable, "grpc: the server has been stopped")

func (in *inProcessConn) init(srv *Server) {
	in.srv = srv
	in.ctx, in.cancel = context.WithCancel(context.Background())
}

// Invoke implements grpc.ClientConnInterface. It ignores all options except grpc.Header.
func (in *inProcessConn) Invoke(ctx context.Context, path string, request, resp any, options ...grpc.CallOption) error {
	p, err := in.newGatewayPipe(ctx, path)
	if err != nil {
		return err
	}
	return in.invoke(p, request, resp, options)
}

// NewStream implements grpc.ClientConnInterface. The stream ends with ctx.
func (in *inProcessConn) NewStream(ctx context.Context, _ *grpc.StreamDesc, path string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	p, err := in.newGatewayPipe(ctx, path)
	if err == nil {
		err = in.begin(p)
	}
	return clientStream{p}, err
}

// Shutdown refuses new calls, and waits until the others have ended or ctx is done. Close must
// follow.
func (in *inProcessConn) Shutdown(ctx context.Context) error {
	in.refuse()
	idle, markIdle := context.WithCancel(ctx)
	go func() {
		in.running.Wait()
		markIdle()
	}()
	<-idle.Done()
	return ctx.Err()
}

// Close cancels all calls, and waits for them to end.
func (in *inProcessConn) Close() error {
	in.refuse()
	in.cancel()
	in.running.Wait()
	return nil
}

func (in *inProcessConn) refuse() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.refusing = true
}

func (in *inProcessConn) newGatewayPipe(ctx context.Context, path string) (*pipe, error) {
	m := in.srv.methods.byName[path]
	if m == nil || m.api == nil {
		return nil, status.Errorf(codes.Unimplemented, "unknown method %s", path)
	}
	p, err := in.newPipe(ctx, m)
	p.peer = peerInfo{Addr: remoteOf(ctx), Host: forwardedFor(p.header), TLS: tlsOf(ctx)}
	p.delivery = web.DeliveryFrom(ctx)
	if p.delivery != nil && m.kind == unaryKind {
		p.responses.window = prefixBytes + httpBufferSize
	}
	return p, err
}

// httpBufferSize is the size up to which net/http buffers a response, so that its write cannot
// block.
const httpBufferSize = 1 << 10

// newPipe returns a pipe, even with an error.
func (in *inProcessConn) newPipe(ctx context.Context, m *methodMetrics) (*pipe, error) {
	p := &pipe{
		method: m, ctx: ctx, server: in.ctx,
		limits: sizeLimits{frontend.MessageBytes(in.srv.config.Limits), math.MaxInt},
	}
	p.changed.L = &p.mu
	if m.kind == unaryKind {
		p.responses.window = math.MaxInt
	}
	p.header, _ = metadata.FromOutgoingContext(ctx)
	return p, validateMetadata(p.header)
}

// invoke makes a unary call.
func (in *inProcessConn) invoke(p *pipe, request, resp any, options []grpc.CallOption) error {
	s := clientStream{p}
	if err := s.SendMsg(request); err != nil {
		return err
	}
	if err := in.reserveUpload(p); err != nil {
		return err
	}
	if err := in.begin(p); err != nil {
		p.memory.Release()
		return err
	}
	s.awaitEnd()
	for _, o := range options {
		if o, ok := o.(grpc.HeaderCallOption); ok {
			*o.HeaderAddr = responseHeader()
		}
	}
	return s.RecvMsg(resp)
}

// reserveUpload makes a DirectClient's large request wait for memory, as flow control does on a
// connection. The call itself would refuse it. The gateway has waited before it read the body.
func (in *inProcessConn) reserveUpload(p *pipe) error {
	budget, size := in.srv.budget, int64(p.requests.bytes-prefixBytes)
	if p.client == nil || !budget.IsLarge(size) {
		return nil
	}
	granted := make(web.Grant)
	claim := budget.RequestClaim(size)
	claim.Client = p.peer.Host
	claim.Owner = granted
	claim.Mode = serve.Wait
	claim.Upload = true
	if budget.Reserve(&p.memory, claim) {
		return nil
	}
	select {
	case <-granted:
		return nil
	case <-p.ctx.Done():
	case <-p.client.Done():
	case <-p.server.Done():
	}
	p.memory.Release()
	return cmp.Or(p.abandoned(), core.ErrNotProposable)
}

// begin runs a call until it must wait.
func (in *inProcessConn) begin(p *pipe) error {
	in.mu.Lock()
	refusing := in.refusing
	if !refusing {
		in.running.Add(1)
	}
	in.mu.Unlock()
	switch {
	case refusing && p.client != nil:
		return core.ErrNotProposable // clientv3 repeats even a write, which then waits for a reopen
	case refusing:
		return errStopped
	}
	if p.delivery != nil {
		var ok bool
		p.memory, ok = p.delivery.TakeRequest()
		if !ok {
			in.running.Done()
			return core.ErrNotProposable
		}
	}
	p.running = &in.running
	in.srv.frontend.Begin([]*serve.Call{in.srv.openCall(p, &p.peer, p.method)}, nil)
	p.followContexts()
	return nil
}

// forwardedFor identifies the gateway's client by the last x-forwarded-for entry, which the gateway
// adds.
func forwardedFor(header metadata.MD) string {
	hops := strings.Split(strings.Join(header.Get("x-forwarded-for"), ","), ",")
	return listen.ClientKeyOfHost(strings.TrimSpace(hops[len(hops)-1]))
}

// remoteOf returns the address of the connection that ctx belongs to. No header can change it.
func remoteOf(ctx context.Context) net.Addr {
	if p, ok := peer.FromContext(ctx); ok {
		return p.Addr
	}
	return pipeAddress{}
}

// tlsOf returns the TLS state of a gateway request's connection, or nil.
func tlsOf(ctx context.Context) *credentials.TLSInfo {
	if p, ok := peer.FromContext(ctx); ok {
		if info, ok := p.AuthInfo.(credentials.TLSInfo); ok {
			return new(info)
		}
	}
	return nil
}

// pipeAddress is the remote address of calls without a connection.
type pipeAddress struct{}

// Network implements net.Addr.
func (pipeAddress) Network() string { return "pipe" }

func (pipeAddress) String() string { return "pipe" }
