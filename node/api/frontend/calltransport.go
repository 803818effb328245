package frontend

import (
	"container/list"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
)

// ByteStream moves the encoded messages of one call. Stream documents the methods. The JSON gateway
// has an implementation without a connection.
type ByteStream interface {
	Own(Waker)
	Field(name string) string
	Copies() int64
	Ended() error
	TimeLeft() time.Duration
	Receive() (message []byte, ok bool, err error)
	TakeMemory() serve.Reservation
	Progress() (sent int64, blocked bool)
	Send(Message) error
	Push() (port.Progress, error)
	Flush()
	Schedule(Task)
	Disconnect(retries, full bool) (reconnects bool)
	Finish(*status.Status)
}

// CallTransport implements serve.Transport on a ByteStream. Metrics, checks and injected errors
// embed it, and override methods. See Server.Open.
type CallTransport struct {
	Call serve.Call

	server        *Server
	stream        ByteStream
	watch         *watchEncoder
	element       *list.Element   // in Server.longLived
	growing       *growingRequest // nil unless a message waits for memory
	address       string          // call.Caller.Address
	responseBytes uint32
	requestBytes  int32
	methodIndex   uint8
	kind          callKind
	// buffered reports that messages are compressed or converted one by one.
	buffered, requiresLeader bool
	// retries is set if the client is clientv3.
	retries bool
	// drains is set for a watch stream whose client may be clientv3, with or without its retries.
	drains bool
	// redirected reports that the stream was opened at an unhealthy member, and is about to end.
	redirected bool
	// cameBack reports that a keep-alive stream was opened while the member sent clients away,
	// until the member recovers. The host's lock guards it.
	cameBack bool
}

// Request implements serve.Transport.
func (l *CallTransport) Request() (size int64, reserved serve.Reservation) {
	return int64(l.requestBytes), l.stream.TakeMemory()
}

// RequestBytes returns the encoded size of the last request.
func (l *CallTransport) RequestBytes() int64 { return int64(l.requestBytes) }

// ResponseBytes returns the encoded size of the last successful Send or SendWatchResponses.
func (l *CallTransport) ResponseBytes() int64 { return int64(l.responseBytes) }

func (l *CallTransport) send(m Message) error {
	l.responseBytes = uint32(m.Remaining())
	return l.stream.Send(m)
}

// Send implements serve.Transport. Key-values are sent as the state machine stores them.
func (l *CallTransport) Send(response any) error {
	switch r := response.(type) {
	case call.RangeResponse:
		response = encodeRange(headerOf(r.Header), r.Result)
	case *call.Chunk:
		response = encodeChunk(r, l.server.Member.Status())
	}
	if size, next := l.server.Codec.Chunked(response); next != nil {
		return l.send(Chunked(size, next))
	}
	data, err := l.server.Codec.Marshal(response)
	if err != nil {
		return status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
	}
	return l.send(Buffered(data))
}

// SendWatchResponses implements serve.Transport: it sends watch responses. Small ones are encoded
// together, as thousands of watchers may get one event.
func (l *CallTransport) SendWatchResponses(responses []watch.Response) (taken int, _ error) {
	if l.watch == nil {
		l.watch = new(watchEncoder)
	}
	s := l.server.Member.Status()
	h := responseHeader{Cluster: s.ClusterID, Member: uint64(s.ID), Term: s.ShownTerm()}
	if !l.buffered && len(responses) > 1 {
		if data, n := l.watch.encodeSmall(l.server.Codec, h, responses); n > 0 {
			return n, l.send(framedMessages(data))
		}
	}
	return 1, l.Send(l.watch.Encode(h, &responses[0]))
}

// Push implements serve.Transport.
func (l *CallTransport) Push() (port.Progress, error) {
	progress, err := l.stream.Push()
	if progress == port.Sent && l.watch != nil {
		l.watch.Forget()
	}
	return progress, err
}

// Finish implements serve.Transport.
func (l *CallTransport) Finish(err error) {
	if s := l.server; l.element != nil {
		s.Host.Lock()
		s.longLived.Remove(l.element)
		l.element = nil
		s.Host.Unlock()
	}
	if err != nil && errors.Is(err, core.ErrNotProposable) {
		l.server.moveClient(l)
	}
	l.stream.Finish(StatusOf(err))
}

// StatusOf converts an error to a gRPC status. Nil is success.
func StatusOf(err error) *status.Status {
	if s, ok := status.FromError(err); ok {
		return s
	}
	return status.FromContextError(err)
}

// The rest of serve.Transport.

func (l *CallTransport) Progress() (sent int64, blocked bool) { return l.stream.Progress() }
func (l *CallTransport) Ended() error                         { return l.stream.Ended() }
func (l *CallTransport) Flush()                               { l.stream.Flush() }
func (l *CallTransport) Schedule(c *serve.Call)               { l.stream.Schedule(c) }
func (*CallTransport) Awaits(call.Need)                       {}
func (*CallTransport) Resumed(uint64)                         {}
func (*CallTransport) Decided(*call.Outcome, error)           {}
func (l *CallTransport) TimeLeft() time.Duration              { return l.stream.TimeLeft() }
func (*CallTransport) Authenticated(string)                   {}
