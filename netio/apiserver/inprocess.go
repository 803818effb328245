package apiserver

import (
	"context"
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
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/core"
)

// inProcessConn is an in-process client connection, used by the gateway. It behaves like a network
// connection, but does not copy a large event for each stream.
type inProcessConn struct {
	srv *Server
	// ctx ends with Close. mu orders running.Add with that.
	ctx     context.Context
	cancel  context.CancelFunc
	mu      sync.Mutex
	running sync.WaitGroup
}

var _ grpc.ClientConnInterface = (*inProcessConn)(nil)

// Invoke implements grpc.ClientConnInterface. It ignores all options except grpc.Header.
func (in *inProcessConn) Invoke(ctx context.Context, path string, request, resp any, options ...grpc.CallOption) error {
	p, err := in.newPipe(ctx, path)
	if err != nil {
		return err
	}
	if err := p.sendRequest(request); err != nil {
		return err
	}
	if err := in.begin(p); err != nil {
		return err
	}
	select {
	case <-p.done:
	case <-p.started:
		if !p.responseInUse.Load() {
			<-p.done
		}
	}
	for _, o := range options {
		if o, ok := o.(grpc.HeaderCallOption); ok {
			*o.HeaderAddr = responseHeader()
		}
	}
	return clientStream{p}.RecvMsg(resp)
}

// NewStream implements grpc.ClientConnInterface. The stream ends with ctx.
func (in *inProcessConn) NewStream(ctx context.Context, _ *grpc.StreamDesc, path string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	p, err := in.newPipe(ctx, path)
	if err == nil {
		err = in.begin(p)
	}
	return clientStream{p}, err
}

// Close cancels all calls, and waits for them to end.
func (in *inProcessConn) Close() error {
	in.mu.Lock()
	in.cancel()
	in.mu.Unlock()
	in.running.Wait()
	return nil
}

func (in *inProcessConn) newPipe(ctx context.Context, path string) (*pipe, error) {
	m := in.srv.methods.byName[path]
	if m == nil || m.api == nil {
		return nil, status.Errorf(codes.Unimplemented, "unknown method %s", path)
	}
	header, _ := metadata.FromOutgoingContext(ctx)
	return &pipe{
		srv: in.srv, method: m, ctx: ctx, header: header, delivery: web.DeliveryFrom(ctx),
		peer:     peerInfo{Addr: remoteOf(ctx), Host: forwardedFor(header), TLS: tlsOf(ctx)},
		requests: make(chan request, 1), responses: make(chan response, 1),
		started: make(chan struct{}), done: make(chan struct{}),
	}, validateMetadata(header)
}

func (in *inProcessConn) begin(p *pipe) error {
	in.mu.Lock()
	err := in.ctx.Err()
	if err == nil {
		in.running.Add(1)
	}
	in.mu.Unlock()
	if err != nil {
		return status.Error(codes.Unavailable, "grpc: the server has been stopped")
	}
	if p.delivery != nil {
		var ok bool
		p.memory, ok = p.delivery.TakeRequest()
		if !ok {
			in.running.Done()
			return core.ErrNotProposable
		}
	}
	c := in.srv.openCall(p, &p.peer, p.method)
	stopOnCancel := context.AfterFunc(p.ctx, c.Wake)
	stopOnClose := context.AfterFunc(in.ctx, c.Wake)
	stopOnDelivery := func() bool { return false }
	if p.delivery != nil {
		stopOnDelivery = context.AfterFunc(p.delivery.Context(), c.Wake)
	}
	p.cleanup = func() {
		stopOnCancel()
		stopOnDelivery()
		stopOnClose()
		in.running.Done()
	}
	in.srv.frontend.Begin([]*serve.Call{c}, nil)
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
