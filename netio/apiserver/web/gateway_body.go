package web

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/apiserver/apijson"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/core"
)

// jsonSizeFactor is how much larger a request may be as JSON than as protobuf: base64 adds a third,
// plus names and whitespace. A larger request is rejected here. A smaller one may still be too
// large as protobuf, and then gets gRPC's error.
const jsonSizeFactor = 3

// bodyTimeout is how long the body of a single-message request may stall. Only tests change it.
var bodyTimeout = time.Minute

// requestBody enforces limits on the body of a gateway request. It allows one reader at a time.
type requestBody struct {
	body    io.ReadCloser
	control *http.ResponseController
	// limit bounds the bytes of one message. It is approximate, as read-ahead counts too.
	limit, remaining int64
	// streaming is set for a stream of messages, which may be idle indefinitely.
	streaming bool
	// memory does not cover the text if streaming is set.
	memory *bodyMemory
	// maxOps limits the lists of a transaction before it is decoded.
	maxOps  int
	eof     atomic.Bool
	cancel  context.CancelFunc
	failure atomic.Pointer[status.Status]
}

// bodyKey is the context key of a requestBody.
type bodyKey struct{}

// newRequestBody returns a copy of r with a limited body. b.cancel cancels the copy's context.
func newRequestBody(w http.ResponseWriter, r *http.Request, limit int64) (request *http.Request, b *requestBody) {
	b = &requestBody{body: r.Body, control: http.NewResponseController(w), limit: limit, remaining: limit}
	b.eof.Store(r.Body == http.NoBody)
	ctx, cancel := context.WithCancel(context.WithValue(r.Context(), bodyKey{}, b))
	b.cancel = cancel
	request = r.WithContext(ctx)
	request.Body = b
	return request, b
}

// fail cancels the request. The first status becomes the response. The context's cause cannot carry
// it, as net/http cancels the context first if a body is unreadable.
func (b *requestBody) fail(s *status.Status) {
	b.failure.CompareAndSwap(nil, s)
	b.cancel()
}

// bodyFailure returns the status with which the request's body failed, or nil.
func bodyFailure(ctx context.Context) *status.Status {
	b, ok := ctx.Value(bodyKey{}).(*requestBody)
	if !ok {
		return nil
	}
	return b.failure.Load()
}

// Read implements io.Reader.
func (b *requestBody) Read(p []byte) (int, error) {
	if b.remaining < 0 {
		return 0, b.tooLarge()
	}
	if !b.streaming && !b.eof.Load() {
		if refusal := b.memory.beforeRead(); refusal != nil {
			b.fail(refusal)
			return 0, refusal.Err()
		}
		b.setReadDeadline(time.Now().Add(bodyTimeout))
	}
	if b.memory.evicted() { // the new deadline may have replaced the eviction's
		b.memory.afterRead(0)
		b.fail(status.Convert(core.ErrNotProposable))
		return 0, core.ErrNotProposable
	}
	n, err := b.body.Read(p)
	b.remaining -= int64(n)
	if !b.streaming {
		b.memory.afterRead(n)
	}
	switch {
	case errors.Is(err, io.EOF):
		b.eof.Store(true)
		if !b.streaming {
			// net/http keeps reading the connection, to detect a disconnect.
			b.setReadDeadline(time.Time{})
		}
	case err != nil && b.memory.evicted():
		b.fail(status.Convert(core.ErrNotProposable))
	case errors.Is(err, os.ErrDeadlineExceeded):
		b.fail(status.New(codes.DeadlineExceeded, "request body stalled"))
	case err != nil:
		b.fail(b.readErrorStatus(err))
	case b.remaining < 0:
		return 0, b.tooLarge()
	}
	return n, err
}

// readErrorStatus maps a body read error to a status. A malformed or short body is InvalidArgument
// with net/http's text, as in etcd. A disconnect is Canceled. So is a truncated stream of messages,
// which declares no length.
func (b *requestBody) readErrorStatus(err error) *status.Status {
	var netErr net.Error
	disconnected := errors.As(err, &netErr) || errors.Is(err, net.ErrClosed) || errors.Is(err, http.ErrBodyReadAfterClose) || errors.Is(err, io.ErrClosedPipe)
	if disconnected || b.streaming && errors.Is(err, io.ErrUnexpectedEOF) {
		return status.Newf(codes.Canceled, "failed to read request body: %v", err)
	}
	return status.New(codes.InvalidArgument, err.Error())
}

func (b *requestBody) tooLarge() error {
	// This is gRPC's code for an oversized message.
	s := status.Newf(codes.ResourceExhausted, "request body larger than max (%d bytes)", b.limit)
	b.fail(s)
	return s.Err()
}

// setReadDeadline may be called only by the handler's goroutine, as net/http also sets deadlines
// after the handler returns. For a websocket it fails, which is harmless.
func (b *requestBody) setReadDeadline(deadline time.Time) { _ = b.control.SetReadDeadline(deadline) }

// Close implements io.Closer.
func (b *requestBody) Close() error { return b.body.Close() }

// beginMessage resets the size limit.
func (b *requestBody) beginMessage() { b.remaining = b.limit }

// decode decodes one message of the body, once its memory is reserved.
func (b *requestBody) decode(text []byte, m proto.Message) error {
	memory := &b.memory.delivery.Decoded
	if b.streaming { // this goroutine may outlive the handler
		memory = new(serve.Reservation)
		defer memory.Release()
	}
	growth, longest := measureJSON(text)
	refusal := rpctypes.ErrGRPCTooManyOps
	if _, isTxn := m.(*pb.TxnRequest); !isTxn || longest <= b.maxOps {
		refusal = b.memory.reserveDecoded(memory, growth)
	}
	if refusal != nil {
		b.fail(status.Convert(refusal))
		return refusal
	}
	return apijson.Unmarshal(text, m)
}
