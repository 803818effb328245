package apiserver

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"

	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
)

// clientStream is the caller's end of a pipe. It implements grpc.ClientStream, with grpc-go's
// errors.
type clientStream struct{ *pipe }

func responseHeader() metadata.MD { return metadata.Pairs("content-type", "application/grpc") }

func (s clientStream) Context() context.Context { return s.ctx }
func (s clientStream) Trailer() metadata.MD     { return nil }

// Header waits for the first response. If there is none, RecvMsg returns the status. For the
// gateway's watch, Header returns it, so that it is reported like a unary call's error.
func (s clientStream) Header() (metadata.MD, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.await(func() bool { return s.responded })
	switch {
	case s.responded:
		return responseHeader(), nil
	case s.client == nil && s.method.api.Path == serve.Watch.Path:
		return nil, s.status.Err()
	}
	return nil, nil
}

func (s clientStream) CloseSend() error {
	s.endRequests(io.EOF)
	return nil
}

// endRequests makes the call receive err after the queued requests.
func (s clientStream) endRequests(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requestErr = cmp.Or(s.requestErr, err)
	s.wake()
}

// SendMsg returns io.EOF after the call has ended. RecvMsg returns the status. A message that
// cannot be sent or received ends the call, as on a connection.
func (s clientStream) SendMsg(m any) error {
	request, err := s.encode(m)
	if err != nil {
		s.endRequests(err)
		return err
	}
	if limit := s.limits.server; len(request) > limit {
		s.endRequests(status.Errorf(codes.ResourceExhausted,
			"grpc: received message larger than max (%d vs. %d)", len(request), limit))
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.await(func() bool { return !s.requests.full() })
	switch {
	case s.requestErr == io.EOF:
		return status.Error(codes.Internal, "SendMsg called after CloseSend")
	case s.finished || s.requestErr != nil || s.requests.full():
		return io.EOF
	}
	s.requests.push(request, len(request))
	s.wake()
	return nil
}

func (s clientStream) encode(v any) (request []byte, _ error) {
	m, err := messageOf(v)
	if err == nil {
		request, err = proto.Marshal(m)
	}
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
	}
	if len(request) > s.limits.send {
		return nil, status.Errorf(codes.ResourceExhausted,
			"trying to send message larger than max (%d vs. %d)", len(request), s.limits.send)
	}
	return request, nil
}

// messageOf also accepts the messages of older code generators, as grpc-go does.
func messageOf(v any) (proto.Message, error) {
	switch m := v.(type) {
	case proto.Message:
		return m, nil
	case protoadapt.MessageV1:
		return protoadapt.MessageV2Of(m), nil
	}
	return nil, fmt.Errorf("message is %T, want proto.Message", v)
}

// RecvMsg leaves m empty for an HTTP request, whose delivery gets the response as JSON.
func (s clientStream) RecvMsg(v any) error {
	if s.delivery != nil {
		s.delivery.ReleaseText()
	}
	data, err := s.nextResponse()
	if err != nil {
		return err
	}
	m, err := messageOf(v)
	switch {
	case err != nil:
	case s.delivery != nil:
		err = s.delivery.Transcode(data, m, s.method.kind != unaryKind)
	default:
		err = frontend.DecodeResponse(data, m)
	}
	data.Free() // before the release, after which the stream reuses the parts
	if s.delivery == nil {
		s.mu.Lock()
		s.releaseResponse()
		s.mu.Unlock()
	}
	return frontend.DecodeError(err)
}

// nextResponse releases the last response, and waits for the next.
func (s clientStream) nextResponse() (mem.BufferSlice, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releaseResponse()
	s.await(func() bool { return len(s.responses.messages) > 0 })
	switch {
	case len(s.responses.messages) > 0:
		data := s.responses.pop()
		s.lent = prefixBytes + data.Len()
		return data, nil
	case s.finished && s.status.Err() == nil:
		return nil, io.EOF
	}
	return nil, cmp.Or(s.abandoned(), s.status.Err())
}

// awaitEnd waits until a unary call has finished, or waits for the caller to release its response.
func (s clientStream) awaitEnd() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.await(s.responses.full)
}

// abandoned returns an error once a DirectClient has given up. It does not wait for the call to
// end, which may be blocked on the disk. The gateway does, as the call chooses its error.
func (p *pipe) abandoned() error {
	if p.client == nil {
		return nil
	}
	err := p.callerErr()
	if err != nil && p.ctx.Err() == nil && p.client.Err() != nil {
		//lint:ignore SA1019 a closed connection still returns it
		return grpc.ErrClientConnClosing
	}
	return status.FromContextError(err).Err()
}

// The caller of the methods below holds mu, which they may release meanwhile.

func (s clientStream) releaseResponse() {
	s.responses.bytes -= s.lent
	s.taken += int64(s.lent)
	s.lent = 0
	if !s.responses.full() && s.responseInUse.Swap(false) {
		s.wake()
	}
}

// await waits until ready returns true, or the call has ended for the caller.
func (s clientStream) await(ready func() bool) {
	for !ready() && !s.finished && s.abandoned() == nil {
		s.attend(s.changed.Wait)
	}
}

// wake runs the call, unless it runs already or is offloaded.
func (s clientStream) wake() {
	if owner := s.owner; owner != nil {
		s.attend(func() { s.unlocked(owner.Wake) })
	}
}

// attend calls fn, and then runs the call if that was scheduled meanwhile.
func (s clientStream) attend(fn func()) {
	s.attendants++
	fn()
	s.attendants--
	if t := s.task; t != nil {
		s.task = nil
		s.unlocked(t.Run)
	}
}

func (s clientStream) unlocked(fn func()) {
	s.mu.Unlock()
	defer s.mu.Lock()
	fn()
}
