package apiserver

import (
	"context"
	"io"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/port"
)

// serverStream adapts a call for a grpc-go handler, which runs in its own goroutine. The handler
// sees it as a grpc.ServerStream, and in its context as a grpc.ServerTransportStream.
type serverStream struct {
	call               *frontend.Stream
	conn               *conn
	method             *method
	ctx                context.Context
	cancel             context.CancelFunc
	readable, writable signal
	// failure is the first error of RecvMsg or SendMsg. It becomes the call's status.
	failure atomic.Pointer[status.Status]
}

var (
	_ grpc.ServerStream          = (*serverStream)(nil)
	_ grpc.ServerTransportStream = transportStream{}
)

// signal wakes a goroutine. Its capacity is 1.
type signal chan struct{}

// Wake implements Waker.
func (s signal) Wake() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// startHandler runs a call's handler in a goroutine.
func (c *conn) startHandler(stream *frontend.Stream, m *method) {
	s := &serverStream{call: stream, conn: c, method: m,
		readable: make(signal, 1), writable: make(signal, 1)}
	ctx := metadata.NewIncomingContext(c.ctx, requestMetadata(stream.Request()))
	ctx = grpc.NewContextWithServerTransportStream(ctx, transportStream{s})
	if deadline := stream.Request().Deadline; deadline != 0 && deadline != port.Instant(1<<63-1) {
		s.ctx, s.cancel = context.WithDeadline(ctx, c.server.startTime.Add(time.Duration(deadline)))
	} else {
		s.ctx, s.cancel = context.WithCancel(ctx)
	}
	stream.Own(s)
	s.Wake() // the client may have gone already
	c.server.running.Go(s.run)
}

// Wake implements Waker.
func (s *serverStream) Wake() {
	if s.call.Ended() == call.ErrClientGone { // the context has its own deadline
		s.cancel()
	}
	s.readable.Wake()
	s.writable.Wake()
}

func (s *serverStream) run() {
	err := s.serve(s.method, &s.conn.server.config)
	st := s.failure.Load()
	if st == nil {
		st = frontend.StatusOf(err)
	}
	s.call.Finish(st)
	s.cancel()
	s.call.Flush()
}

func (s *serverStream) serve(m *method, config *connConfig) error {
	switch {
	case m.unary != nil:
		response, err := m.unary(m.service, s.ctx, s.RecvMsg, nil)
		if err == nil {
			err = s.recordFailure(s.send(response))
		}
		return err
	case config.Stream != nil:
		return config.Stream(m.service, s, m.info, m.stream.Handler)
	}
	return m.stream.Handler(m.service, s)
}

// Context implements grpc.ServerStream.
func (s *serverStream) Context() context.Context { return s.ctx }

// recordFailure makes err the call's status, even if the handler ignores it.
func (s *serverStream) recordFailure(err error) error {
	if err != nil && err != io.EOF {
		s.failure.CompareAndSwap(nil, status.Convert(err))
	}
	return err
}

// await waits for a signal, or for the call to be canceled or time out.
func (s *serverStream) await(ready signal) error {
	s.call.Flush()
	select {
	case <-ready:
		return nil
	case <-s.ctx.Done():
		return s.contextErr()
	}
}

// contextErr returns the status error of a call that was canceled or timed out, or nil.
func (s *serverStream) contextErr() error {
	if err := s.call.Ended(); err != nil {
		return call.CancellationError(err, call.Work)
	}
	return status.FromContextError(s.ctx.Err()).Err()
}

// RecvMsg implements grpc.ServerStream.
func (s *serverStream) RecvMsg(m any) error {
	for {
		b, ok, err := s.call.Receive()
		if ok {
			s.call.Flush() // sends the window update
			codec := s.conn.server.config.Codec
			return s.recordFailure(frontend.DecodeError(codec.Unmarshal(mem.BufferSlice{mem.SliceBuffer(b)}, m)))
		}
		if err == nil {
			err = s.await(s.readable)
		}
		if err != nil {
			return s.recordFailure(err)
		}
	}
}

// SendMsg implements grpc.ServerStream. It blocks until the message is in the connection's output.
func (s *serverStream) SendMsg(m any) error {
	defer s.call.Flush()
	return s.recordFailure(s.send(m))
}

func (s *serverStream) send(m any) error {
	data, err := s.conn.server.config.Codec.Marshal(m)
	if err != nil {
		return status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
	}
	err = s.call.Send(frontend.Buffered(data))
	for progress := port.Moving; err == nil && progress != port.Sent; {
		if err = s.contextErr(); err != nil {
			break
		}
		if progress, err = s.call.Push(); progress == port.Stalled {
			err = s.await(s.writable)
		}
	}
	return err
}

var errHeaderSent = status.Error(codes.Internal, "transport: SendHeader called multiple times")

// SetHeader implements grpc.ServerStream.
func (s *serverStream) SetHeader(md metadata.MD) error {
	if len(md) == 0 {
		return nil
	}
	return s.addHeader(md, false)
}

// SendHeader implements grpc.ServerStream.
func (s *serverStream) SendHeader(md metadata.MD) error {
	if err := s.contextErr(); err != nil {
		return err
	}
	defer s.call.Flush()
	return s.addHeader(md, true)
}

func (s *serverStream) addHeader(md metadata.MD, send bool) error {
	if err := validateMetadata(md); err != nil {
		return err
	}
	if !s.call.AddHeader(metadataFields(md), send) {
		return errHeaderSent
	}
	return nil
}

// SetTrailer implements grpc.ServerStream.
func (s *serverStream) SetTrailer(md metadata.MD) { s.call.AddTrailer(metadataFields(md)) }

// transportStream is the context value that functions such as grpc.SetHeader use.
type transportStream struct{ *serverStream }

// Method implements grpc.ServerTransportStream.
func (t transportStream) Method() string { return t.method.Path }

// SetTrailer implements grpc.ServerTransportStream.
func (t transportStream) SetTrailer(md metadata.MD) error {
	t.serverStream.SetTrailer(md)
	return nil
}
