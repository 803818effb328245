package apiserver

import (
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/detcd/detcd/netio/apiserver/web"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/http2"
)

// http2Config returns the limits of a connection. If either keepalive setting is 0, gRPC's defaults
// apply to both (2 h and 20 s), as in etcd. So an interval alone does not disconnect a client that
// acks late.
func http2Config(c *config.Member) http2.Config {
	limits := frontend.Windows()
	limits.MaxStreams = c.MaxConcurrentStreams
	limits.MinPingInterval = c.KeepAliveMinTime
	if c.KeepAliveInterval > 0 && c.KeepAliveTimeout > 0 {
		limits.PingAfter = c.KeepAliveInterval
		limits.PingTimeout = c.KeepAliveTimeout
	}
	return limits
}

// initConns creates the server of HTTP/2 connections, and registers all services.
func (srv *Server) initConns() {
	srv.conns = newConnServer(connConfig{
		HTTP2:      http2Config(&srv.config.Member),
		MaxMessage: frontend.MessageBytes(srv.config.Limits),
		Codec:      srv.frontend.Codec, Stream: srv.interceptStream, ConnContext: web.WithConn,
		Lookup: frontend.Lookup, Start: srv.startCalls,
		Budget: srv.budget, Accepts: srv.frontend.Accepts,
	})
	for _, d := range serviceDescs {
		srv.RegisterService(d, nil)
	}
	srv.RegisterService(&healthpb.Health_ServiceDesc, nil)
	srv.registerReflection()
	for _, api := range frontend.Methods {
		m := srv.methods.byName[api.Path]
		m.api = api
		srv.methods.api = append(srv.methods.api, m)
	}
}

// RegisterService implements grpc.ServiceRegistrar. Methods outside the API run their grpc-go
// handlers, and do not pass the admitter.
func (srv *Server) RegisterService(d *grpc.ServiceDesc, service any) {
	srv.conns.RegisterService(d, service)
	srv.methods.add(d.ServiceName, srv.conns.services[d.ServiceName].Methods)
}
