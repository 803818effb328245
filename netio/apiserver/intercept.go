package apiserver

import (
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/detcd/detcd/node/api/frontend"
)

// interceptStream counts and logs the reflection service, which uses grpc-go handlers.
func (srv *Server) interceptStream(service any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	m, start := srv.methods.byName[info.FullMethod], time.Now()
	header, _ := metadata.FromIncomingContext(ss.Context())
	srv.recordStart(m, firstValue(header, rpctypes.MetadataClientAPIVersionKey))
	err := handler(service, &countingStream{ServerStream: ss, method: m})
	srv.recordEnd(m, frontend.StatusOf(err).Code(), time.Since(start), nil)
	if srv.requests != nil {
		logged := srv.requests.Begin(info.FullMethod, remoteOf(ss.Context()), "", start)
		logged.End(frontend.StatusOf(err))
	}
	return err
}

// countingStream counts the messages of a handler's stream.
type countingStream struct {
	grpc.ServerStream
	method *methodMetrics
}

// RecvMsg implements grpc.ServerStream.
func (s *countingStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if err == nil {
		s.method.received.Add(1)
	}
	return err
}

// SendMsg implements grpc.ServerStream.
func (s *countingStream) SendMsg(m any) error {
	err := s.ServerStream.SendMsg(m)
	if err == nil {
		s.method.sent.Add(1)
	}
	return err
}
