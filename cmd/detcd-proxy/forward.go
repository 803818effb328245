package main

import (
	"context"
	"errors"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/inspectpb"
)

// forwarder passes each call to a member: its metadata, its messages and its final status. It keeps
// no state between calls.
type forwarder struct {
	options *options
	log     *zap.Logger
	members grpc.ClientConnInterface
	// proxies lists the addresses that replace the members in a member list. It may be nil.
	proxies pb.ClusterServer
}

// register adds the forwarded services to server.
func (f *forwarder) register(server *grpc.Server) {
	for _, service := range services() {
		desc := &grpc.ServiceDesc{ServiceName: string(service.FullName())}
		for i := range service.Methods().Len() {
			m := newMethod(service.Methods().Get(i))
			if m.stream.ClientStreams || m.stream.ServerStreams {
				stream := m.stream
				stream.Handler = func(_ any, client grpc.ServerStream) error { return f.stream(m, client) }
				desc.Streams = append(desc.Streams, stream)
			} else {
				desc.Methods = append(desc.Methods,
					grpc.MethodDesc{MethodName: m.stream.StreamName, Handler: f.unaryHandler(m)})
			}
		}
		server.RegisterService(desc, nil)
	}
}

// unaryHandler requires that the server has an interceptor.
func (f *forwarder) unaryHandler(m *method) grpc.MethodHandler {
	return func(
		_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor,
	) (any, error) {
		request := m.request.New().Interface()
		if err := decode(request); err != nil {
			return nil, err
		}
		return intercept(ctx, request, &grpc.UnaryServerInfo{FullMethod: m.path},
			func(ctx context.Context, _ any) (any, error) { return f.unary(ctx, m, request) })
	}
}

// unary waits for a connection, as clientv3 does: it would not retry a write that failed here.
func (f *forwarder) unary(ctx context.Context, m *method, request proto.Message) (any, error) {
	if err := f.editRequest(ctx, m, request); err != nil {
		return nil, err
	}
	response := m.response.New().Interface()
	var header, trailer metadata.MD
	err := f.members.Invoke(outgoing(ctx), m.path, request, response,
		grpc.WaitForReady(true), grpc.Header(&header), grpc.Trailer(&trailer))
	// These fail only if the client is gone.
	_ = grpc.SetHeader(ctx, header)
	_ = grpc.SetTrailer(ctx, trailer)
	if err != nil {
		return nil, err
	}
	return response, f.editResponse(ctx, m, response)
}

// failurePause delays the failure of a stream that reaches no member. Some clients, such as
// python-etcd3, reopen it at once, and would keep the proxy busy during an outage.
const failurePause = 100 * time.Millisecond

// stream fails if no member is reachable, so that a watch is not silent, and can move to another
// proxy.
func (f *forwarder) stream(m *method, client grpc.ServerStream) error {
	ctx, cancel := context.WithCancel(outgoing(client.Context()))
	defer cancel()
	member, err := f.members.NewStream(ctx, &m.stream, m.path)
	if err != nil {
		time.Sleep(failurePause)
		return err
	}
	refused := make(chan error, 1)
	go func() {
		if err := f.copyRequests(m, client, member); err != nil {
			refused <- err
			cancel()
		}
	}()
	err = f.copyResponses(m, client, member)
	select {
	case err = <-refused:
	default:
	}
	return err
}

func (f *forwarder) copyRequests(m *method, client grpc.ServerStream, member grpc.ClientStream) error {
	for {
		request := m.request.New().Interface()
		err := client.RecvMsg(request)
		if errors.Is(err, io.EOF) {
			return member.CloseSend()
		}
		if err != nil {
			return err
		}
		if err := f.editRequest(client.Context(), m, request); err != nil {
			return err
		}
		if member.SendMsg(request) != nil || !m.stream.ClientStreams {
			return nil // copyResponses gets the status
		}
	}
}

func (f *forwarder) copyResponses(m *method, client grpc.ServerStream, member grpc.ClientStream) error {
	// Without a header the stream has ended, and RecvMsg returns its status.
	if header, _ := member.Header(); header != nil {
		if err := client.SendHeader(header); err != nil {
			return err
		}
	}
	for {
		response := m.response.New().Interface()
		if err := member.RecvMsg(response); err != nil {
			client.SetTrailer(member.Trailer())
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		if err := f.editResponse(client.Context(), m, response); err != nil {
			return err
		}
		if err := client.SendMsg(response); err != nil {
			return err
		}
	}
}

// outgoing returns a context that sends a call's metadata on, including its token.
func outgoing(ctx context.Context) context.Context {
	md, _ := metadata.FromIncomingContext(ctx)
	md.Delete("grpc-accept-encoding") // the proxy decodes the responses
	if len(md.Get(inspectpb.MetadataClientAgent)) == 0 {
		md.Set(inspectpb.MetadataClientAgent, md.Get("user-agent")...)
	}
	return metadata.NewOutgoingContext(ctx, md)
}
