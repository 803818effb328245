package services

import (
	"context"
	"net"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/netio/door/rpcserver"
)

// Invoke makes an in-process unary call.
//
// Deprecated: Use Inside.
func (srv *Server) Invoke(
	ctx context.Context, method string, request, resp any, options ...grpc.CallOption,
) error {
	return srv.Inside().Invoke(ctx, method, request, resp, options...)
}

// ServeInside serves gRPC on a listener for in-process connections.
//
// Deprecated: Use Inside, which needs no listener.
func (srv *Server) ServeInside(l net.Listener) error {
	return srv.Serve(l, rpcserver.Scope{GRPC: true})
}

// UnderWay returns the number of requests in flight.
//
// Deprecated: detcd no longer uses it.
func (srv *Server) UnderWay() int64 { return srv.inFlight.Load() }

// Watches returns an in-process watch client.
//
// Deprecated: Use pb.NewWatchClient with Inside.
func (srv *Server) Watches() pb.WatchClient { return pb.NewWatchClient(srv.Inside()) }
