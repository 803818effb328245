package apiserver

import (
	"cmp"
	"context"
	"maps"
	"math"
	"net"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/api/v3/version"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"

	"github.com/detcd/detcd/netio/listen"
)

// DirectClient serves the calls of a gRPC connection within the member's own process, without
// HTTP/2. Its methods are the connection's innermost interceptors, so clientv3 still retries. A
// call takes the connection itself if the member is not serving, or if it needs more of gRPC than a
// pipe has, such as reflection or per-call credentials.
type DirectClient struct {
	server func() *Server
	peer   peerInfo
	conn   *grpc.ClientConn
	// ctx ends when conn is closed.
	ctx context.Context
}

// NewDirectClient returns a client at addr. server returns nil while the member is not serving.
func NewDirectClient(server func() *Server, addr net.Addr) *DirectClient {
	return &DirectClient{server: server, peer: peerInfo{Addr: addr, Host: listen.ClientKey(addr)}}
}

// Bypass selects the connection whose calls are direct. It must precede them. Closing conn cancels
// them.
func (c *DirectClient) Bypass(conn *grpc.ClientConn) {
	ctx, cancel := context.WithCancel(context.Background())
	c.conn = conn
	c.ctx = ctx
	go func() {
		defer cancel()
		for state := conn.GetState(); state != connectivity.Shutdown; state = conn.GetState() {
			conn.WaitForStateChange(ctx, state)
		}
	}()
}

// Invoke is a grpc.UnaryClientInterceptor.
func (c *DirectClient) Invoke(
	ctx context.Context, path string, request, resp any, conn *grpc.ClientConn,
	next grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	in, p := c.newPipe(ctx, conn, path, options)
	if p == nil {
		return next(ctx, path, request, resp, conn, options...)
	}
	return in.invoke(p, request, resp, options)
}

// Try makes a unary call for clientv3, but without its interceptor, unless the call needs the
// connection. The caller must leave a failure to clientv3, as the member expects it to retry.
func (c *DirectClient) Try(
	ctx context.Context, path string, request, resp any, options []grpc.CallOption,
) (tried bool, _ error) {
	in, p := c.newPipe(ctx, c.conn, path, options)
	switch {
	case p == nil:
		return false, nil
	case p.header == nil:
		p.header = clientv3Header
	default:
		maps.Copy(p.header, clientv3Header)
	}
	return true, in.invoke(p, request, resp, options)
}

// clientv3Header is what clientv3's interceptor adds to a call.
var clientv3Header = metadata.Pairs(rpctypes.MetadataClientAPIVersionKey, version.APIVersion)

// NewStream is a grpc.StreamClientInterceptor.
func (c *DirectClient) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, path string,
	next grpc.Streamer, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	in, p := c.newPipe(ctx, conn, path, options)
	if p == nil || in.begin(p) != nil {
		return next(ctx, desc, conn, path, options...)
	}
	return clientStream{p}, nil
}

// A stream buffers as much as one on a connection. clientv3 relies on that: its watcher takes no
// responses while it sends requests, and the member takes no requests while it sends a response.
const directRequestWindow, directResponseWindow = 1 << 20, 64 << 10

// newPipe returns nil if the call must take the connection. gRPC then also reports why a call
// cannot begin.
func (c *DirectClient) newPipe(
	ctx context.Context, conn *grpc.ClientConn, path string, options []grpc.CallOption,
) (*inProcessConn, *pipe) {
	srv := c.server()
	if srv == nil || conn != c.conn || conn.GetState() == connectivity.Shutdown {
		return nil, nil
	}
	m := srv.methods.byName[path]
	if m == nil || m.api == nil {
		return nil, nil
	}
	p, err := srv.direct.newPipe(ctx, m)
	p.client = c.ctx
	p.peer = c.peer
	if cmp.Or(err, ctx.Err()) != nil || !p.applyOptions(options) {
		return nil, nil
	}
	if m.kind != unaryKind {
		p.requests.window = directRequestWindow
		p.responses.window = directResponseWindow
	}
	return &srv.direct, p
}

// applyOptions reports whether a pipe can honor all options. It can those that clientv3 sets.
func (p *pipe) applyOptions(options []grpc.CallOption) bool {
	for _, o := range options {
		switch o := o.(type) {
		case grpc.StaticMethodCallOption, grpc.FailFastCallOption:
		case grpc.PeerCallOption:
			o.PeerAddr.Addr = p.peer.Addr
		case grpc.MaxSendMsgSizeCallOption:
			p.limits.send = o.MaxSendMsgSize
		case grpc.MaxRecvMsgSizeCallOption:
			if o.MaxRecvMsgSize < math.MaxInt32 {
				return false
			}
		default:
			return false
		}
	}
	return true
}
