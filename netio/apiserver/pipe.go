package apiserver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/apiserver/web"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/port"
)

// pipe is the frontend.ByteStream of an in-process call. It buffers one message in each direction.
type pipe struct {
	srv     *Server
	method  *methodMetrics
	ctx     context.Context
	header  metadata.MD
	peer    peerInfo
	owner   frontend.Waker
	cleanup func()
	// delivery is the HTTP request that the call is for, or nil. memory is that of its body.
	delivery *web.Delivery
	memory   serve.Reservation

	requests  chan request
	responses chan response
	// started is closed with the first response, and done once status is set.
	started, done chan struct{}
	status        *status.Status
	// responseInUse is set while the caller still uses the last response. decoded is set once it
	// has decoded it, and only the caller accesses it.
	responseInUse atomic.Bool
	decoded       bool

	// Only the call accesses these. assembled collects the chunks of a lazily encoded response.
	out                   frontend.Message
	assembled             bytes.Buffer
	handedOver, responded bool
}

// request is a request message, or the error that ends the requests.
type request struct {
	data []byte
	err  error
}

type response = mem.BufferSlice

// httpBufferSize is the size up to which net/http buffers a response, so that its write cannot
// block.
const httpBufferSize = 1 << 10

func (p *pipe) Own(w frontend.Waker)          { p.owner = w }
func (p *pipe) Flush()                        {}
func (p *pipe) Schedule(t frontend.Task)      { go t.Run() }
func (p *pipe) TakeMemory() serve.Reservation { return p.memory.Take() }

func (p *pipe) Progress() (sent int64, blocked bool) {
	if p.delivery == nil {
		return 0, true
	}
	return p.delivery.Progress()
}

func (p *pipe) Field(name string) string { return firstValue(p.header, name) }

// Copies is high, as the gateway gathers a response, decodes it, and writes its text twice, each
// into a growing buffer.
func (p *pipe) Copies() int64 { return 8 }

func (p *pipe) Ended() error {
	switch p.contextErr() {
	case nil:
		return nil
	case context.DeadlineExceeded:
		return call.ErrClientDeadline
	}
	return call.ErrClientGone
}

func (p *pipe) contextErr() error {
	// The gateway keeps writing after the call's deadline.
	if p.delivery != nil && p.responseInUse.Load() {
		return cmp.Or(p.delivery.Context().Err(), p.srv.inProcess.ctx.Err())
	}
	if deadline, ok := p.ctx.Deadline(); ok && !time.Now().Before(deadline) {
		return context.DeadlineExceeded // its timer may be late
	}
	return cmp.Or(p.ctx.Err(), p.srv.inProcess.ctx.Err())
}

func (p *pipe) Receive() ([]byte, bool, error) {
	select {
	case r := <-p.requests:
		return r.data, r.err == nil, r.err
	default:
		return nil, false, nil
	}
}

func (p *pipe) Send(m frontend.Message) error {
	p.out = m
	p.handedOver = false
	return nil
}

// Push passes the response to the caller once it is complete. A stream's response counts as sent
// when the caller has decoded it, as its memory may be reused. A gateway response counts as sent
// only when it is written, which the next RecvMsg or the end of the request shows.
func (p *pipe) Push() (port.Progress, error) {
	if !p.handedOver {
		data := p.out.Data()
		if data == nil {
			p.assembled.Grow(p.out.Remaining())
			if err := p.out.WriteSome(&p.assembled); err != nil || p.out.Remaining() > 0 {
				return port.Moving, err
			}
			data = response{mem.SliceBuffer(p.assembled.Bytes())}
		}
		p.out = frontend.Message{}
		p.assembled = bytes.Buffer{}
		p.handedOver = true
		size := data.Len()
		p.responseInUse.Store(p.method.kind != unaryKind || p.delivery != nil && size > httpBufferSize)
		if p.delivery != nil && size >= web.LargeResponseBytes {
			p.delivery.Encode(p.owner.Wake)
		}
		p.responses <- data
		if !p.responded {
			p.responded = true
			close(p.started)
		}
	}
	if p.responseInUse.Load() {
		return port.Stalled, nil
	}
	return port.Sent, nil
}

func (p *pipe) Finish(s *status.Status) {
	p.memory.Release()
	evicted := errors.Is(s.Err(), serve.ErrStalled) || errors.Is(s.Err(), serve.ErrResponseDropped)
	if p.delivery != nil && evicted {
		p.delivery.Abort()
	}
	p.status = s
	close(p.done)
	p.cleanup()
}

// Disconnect implements frontend.ByteStream. An HTTP/2 connection may carry other calls, so only a
// full member closes it.
func (p *pipe) Disconnect(_, full bool) (reconnects bool) {
	if p.delivery != nil && (full || !p.delivery.Multiplexed) {
		p.delivery.Disconnect()
	}
	return false
}

// TimeLeft implements frontend.ByteStream. A JSON call counts as having no deadline.
func (*pipe) TimeLeft() time.Duration { return 0 }

// sendRequest queues a request message. An oversized one ends the call, as on a connection.
func (p *pipe) sendRequest(m any) error {
	b, err := proto.Marshal(m.(proto.Message))
	if err != nil {
		return status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
	}
	if limit := frontend.MessageBytes(p.srv.config.Limits); len(b) > limit {
		const tooLarge = "grpc: received message larger than max (%d vs. %d)"
		return p.put(request{err: status.Errorf(codes.ResourceExhausted, tooLarge, len(b), limit)})
	}
	return p.put(request{data: b})
}

// put returns io.EOF after the call has ended, as in gRPC. RecvMsg returns the status.
func (p *pipe) put(r request) error {
	select {
	case p.requests <- r:
		return nil
	case <-p.done:
		return io.EOF
	}
}

// clientStream is the caller's end of a pipe. It implements grpc.ClientStream.
type clientStream struct{ *pipe }

func responseHeader() metadata.MD { return metadata.Pairs("content-type", "application/grpc") }

func (s clientStream) Context() context.Context { return s.ctx }
func (s clientStream) Trailer() metadata.MD     { return nil }

// Header waits for the first response. If there is none, RecvMsg returns the status. For a watch,
// Header returns it, so that the gateway reports it like a unary call's error.
func (s clientStream) Header() (metadata.MD, error) {
	select {
	case <-s.started:
	case <-s.done:
		if !s.responded && s.method.api.Path == serve.Watch.Path {
			return nil, s.status.Err()
		}
		if !s.responded {
			return nil, nil
		}
	}
	return responseHeader(), nil
}

func (s clientStream) CloseSend() error {
	if s.method.kind == bidiKind { // other methods read only one request
		_ = s.put(request{err: io.EOF})
		s.owner.Wake()
	}
	return nil
}

func (s clientStream) SendMsg(m any) error {
	defer s.owner.Wake()
	return s.sendRequest(m)
}

// RecvMsg may share large values with other streams: they must not be changed.
func (s clientStream) RecvMsg(m any) error {
	if s.decoded {
		s.releaseResponse()
	}
	var data response
	select {
	case data = <-s.responses:
	case <-s.done:
		if len(s.responses) == 0 {
			return cmp.Or(s.status.Err(), io.EOF)
		}
		data = <-s.responses
	}
	err := frontend.DecodeResponse(data, m.(proto.Message))
	data.Free()
	s.decoded = true
	if s.delivery == nil {
		s.releaseResponse()
	}
	return frontend.DecodeError(err)
}

func (s clientStream) releaseResponse() {
	s.decoded = false
	if s.responseInUse.Swap(false) {
		s.owner.Wake()
	}
}

func firstValue(md metadata.MD, name string) string {
	if v := md[name]; len(v) > 0 {
		return v[0]
	}
	return ""
}
