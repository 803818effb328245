package services

import (
	"context"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/netio/door/rpcserver"
)

// gRPC's own services, health checks and reflection, have the library's handlers. They are counted
// as the API's calls are, and their streams end when those of the API do.

func (srv *Server) interceptUnary(ctx context.Context, r any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	m, start := srv.methods.byName[info.FullMethod], time.Now()
	srv.begun(m, headerOf(ctx))
	m.received.Add(1)
	resp, err := handler(ctx, r)
	if err == nil {
		m.sent.Add(1)
	}
	srv.ended(m, rpcserver.StatusOf(err).Code(), time.Since(start), nil)
	return resp, err
}

func (srv *Server) interceptStream(self any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	m, start, header := srv.methods.byName[info.FullMethod], time.Now(), headerOf(ss.Context())
	srv.begun(m, header)
	s := &stream{ServerStream: ss, method: m}
	s.ctx, s.end = context.WithCancelCause(ss.Context())
	defer s.end(nil)
	var err error = rpctypes.ErrGRPCStopped
	if srv.streams.enter(s, header.requiresLeader()) {
		err = handler(self, s)
		srv.streams.leave(s)
	}
	srv.ended(m, rpcserver.StatusOf(err).Code(), time.Since(start), nil)
	return err
}

// stream is a handler's stream whose messages are counted, and whose context this side can end.
type stream struct {
	grpc.ServerStream
	method *method
	ctx    context.Context
	end    context.CancelCauseFunc
}

// End implements ender.
func (s *stream) End(reason error) { s.end(reason) }

// Context implements grpc.ServerStream.
func (s *stream) Context() context.Context { return s.ctx }

// RecvMsg implements grpc.ServerStream.
func (s *stream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if err == nil {
		s.method.received.Add(1)
	}
	return err
}

// SendMsg implements grpc.ServerStream.
func (s *stream) SendMsg(m any) error {
	err := s.ServerStream.SendMsg(m)
	if err == nil {
		s.method.sent.Add(1)
	}
	return err
}
