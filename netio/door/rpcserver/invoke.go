package rpcserver

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/shares"
)

// Invoke is grpc.ClientConn.Invoke for a caller within the process, who then needs no connection.
// The handler runs on the caller's goroutine, and sees the peer of ctx. Both messages pass the
// codec and its limit, as they do on a connection. Of the options, those that ask for the header
// and the trailer count.
func (s *Server) Invoke(
	ctx context.Context, path string, request, answer any, options ...grpc.CallOption,
) error {
	found, unknown := s.find(path)
	if found == nil {
		return status.Error(codes.Unimplemented, unknown)
	}
	m := found.Owner.(*method)
	if m.unary == nil {
		return status.Errorf(codes.Internal, "detcd: %s is a stream, and needs a connection", path)
	}
	said, _ := metadata.FromOutgoingContext(ctx)
	if err := validate(said); err != nil {
		return err
	}
	if !s.enter() {
		return status.Error(codes.Unavailable, "grpc: the server has been stopped")
	}
	defer s.running.Done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.open, cancel)()
	call := &invoked{path: path, header: metadata.Pairs("content-type", "application/grpc")}
	defer call.end(options)
	ctx = grpc.NewContextWithServerTransportStream(metadata.NewIncomingContext(ctx, said), call)
	read := func(to any) error { return s.takeIn(request, to) }
	got, err := m.unary(m.service, ctx, read, s.config.Unary)
	if err == nil {
		err = s.handOut(ctx, got, answer, call.work)
	}
	if _, is := status.FromError(err); !is {
		err = status.FromContextError(err).Err()
	}
	return err
}

// enter counts a call among those that run. False: the server is closing.
func (s *Server) enter() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closing {
		s.running.Add(1)
	}
	return !s.closing
}

// takeIn turns a caller's message into the handler's.
func (s *Server) takeIn(request, to any) error {
	b, err := proto.Marshal(request.(proto.Message))
	if err != nil {
		return status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
	}
	if most := s.config.MaxMessage; len(b) > most {
		return status.Errorf(codes.ResourceExhausted,
			"grpc: received message larger than max (%d vs. %d)", len(b), most)
	}
	return unreadable(s.config.Codec.Unmarshal(mem.BufferSlice{mem.SliceBuffer(b)}, to))
}

// handOut turns a handler's answer into the caller's.
func (s *Server) handOut(ctx context.Context, got, answer any, work *shares.Work) error {
	b, err := s.encodeWhole(ctx, got, work)
	if err != nil {
		return err
	}
	return unreadable(proto.Unmarshal(b, answer.(proto.Message)))
}

// encodeWhole encodes an answer. One that is made in pieces takes turns with other long work.
func (s *Server) encodeWhole(ctx context.Context, m any, work *shares.Work) ([]byte, error) {
	if codec, can := s.config.Codec.(PieceCodec); can {
		if size, next := codec.InPieces(m); next != nil {
			return gather(ctx, size, next, work)
		}
	}
	data, err := s.config.Codec.Marshal(m)
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
	}
	defer data.Free()
	return data.Materialize(), nil
}

// unreadable is the status for a message that can't be read; nil where err is.
func unreadable(err error) error {
	if err == nil {
		return nil
	}
	return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
}

// invoked is what a handler that Invoke runs finds in its context.
type invoked struct {
	path            string
	header, trailer metadata.MD
	work            *shares.Work
}

// Method implements grpc.ServerTransportStream.
func (c *invoked) Method() string { return c.path }

// SetHeader implements grpc.ServerTransportStream.
func (c *invoked) SetHeader(md metadata.MD) error {
	c.header = metadata.Join(c.header, md)
	return nil
}

// SendHeader implements grpc.ServerTransportStream.
func (c *invoked) SendHeader(md metadata.MD) error { return c.SetHeader(md) }

// SetTrailer implements grpc.ServerTransportStream.
func (c *invoked) SetTrailer(md metadata.MD) error {
	c.trailer = metadata.Join(c.trailer, md)
	return nil
}

// TakeTurns is as that of a stream.
func (c *invoked) TakeTurns(w *shares.Work) { c.work = w }

// end gives the call's place back, and tells the caller what it has asked for.
func (c *invoked) end(options []grpc.CallOption) {
	c.work.Pause()
	for _, o := range options {
		switch o := o.(type) {
		case grpc.HeaderCallOption:
			*o.HeaderAddr = c.header
		case grpc.TrailerCallOption:
			*o.TrailerAddr = c.trailer
		}
	}
}
