package frontend

import (
	"container/list"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/frontend/encode"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/node/watch"
)

// ByteStream moves the encoded messages of one call. Stream documents the methods. The JSON gateway
// has an implementation without a connection.
type ByteStream interface {
	Own(Waker)
	Field(name string) string
	Copies() int64
	Ended() error
	Receive() (message []byte, ok bool, err error)
	TakeMemory() serve.Reservation
	Progress() (sent int64, blocked bool)
	Send(Message) error
	Push() (port.Progress, error)
	Flush()
	Soon(Task)
	Finish(*status.Status)
}

// Link implements serve.Link and serve.Meter on a ByteStream. Metrics, checks and injected errors
// embed it, and override methods. See Server.Open.
type Link struct {
	Call serve.Call

	server        *Server
	stream        ByteStream
	watch         *encode.WatchEncoder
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

// Request implements serve.Meter.
func (l *Link) Request() (size int64, reserved serve.Reservation) {
	return int64(l.requestBytes), l.stream.TakeMemory()
}

// RequestBytes returns the encoded size of the last request.
func (l *Link) RequestBytes() int64 { return int64(l.requestBytes) }

// ResponseBytes returns the encoded size of the last successful Send or Tell.
func (l *Link) ResponseBytes() int64 { return int64(l.responseBytes) }

func (l *Link) send(m Message) error {
	l.responseBytes = uint32(m.Left())
	return l.stream.Send(m)
}

// Send implements serve.Link. Key-values are sent as the state machine stores them.
func (l *Link) Send(response any) error {
	switch r := response.(type) {
	case call.RangeAnswer:
		response = encode.Range(encode.HeaderOf(r.Header), r.Result)
	case *call.Chunk:
		response = encode.Chunk(r, l.server.Member.Status())
	}
	if size, next := l.server.Codec.InPieces(response); next != nil {
		return l.send(InPieces(size, next))
	}
	data, err := l.server.Codec.Marshal(response)
	if err != nil {
		return status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
	}
	return l.send(Whole(data))
}

// Tell implements serve.Link: it sends watch responses. Small ones are encoded together, as
// thousands of watchers may get one event.
func (l *Link) Tell(responses []watch.Response) (taken int, _ error) {
	if l.watch == nil {
		l.watch = new(encode.WatchEncoder)
	}
	s := l.server.Member.Status()
	h := encode.Header{Cluster: s.ClusterID, Member: uint64(s.ID), Term: s.ShownTerm()}
	if !l.buffered && len(responses) > 1 {
		if data, n := l.watch.EncodeSmall(l.server.Codec, h, responses); n > 0 {
			return n, l.send(Framed(data))
		}
	}
	return 1, l.Send(l.watch.Encode(h, &responses[0]))
}

// Push implements serve.Link.
func (l *Link) Push() (port.Progress, error) {
	progress, err := l.stream.Push()
	if progress == port.Sent && l.watch != nil {
		l.watch.Forget()
	}
	return progress, err
}

// Finish implements serve.Link.
func (l *Link) Finish(err error) {
	if s := l.server; l.element != nil {
		s.Host.Lock()
		s.longLived.Remove(l.element)
		l.element = nil
		s.Host.Unlock()
	}
	if err != nil && errors.Is(err, node.ErrElsewhere) {
		l.server.moveClient(l)
	}
	l.stream.Finish(StatusOf(err))
}

// TimeLeft implements call.Timed.
func (l *Link) TimeLeft() time.Duration {
	if timed, ok := l.stream.(call.Timed); ok {
		return timed.TimeLeft()
	}
	return 0
}

// StatusOf converts an error to a gRPC status. Nil is success.
func StatusOf(err error) *status.Status {
	if s, ok := status.FromError(err); ok {
		return s
	}
	return status.FromContextError(err)
}

// The rest of serve.Link and serve.Meter.

func (l *Link) Progress() (sent int64, blocked bool) { return l.stream.Progress() }
func (l *Link) Ended() error                         { return l.stream.Ended() }
func (l *Link) Flush()                               { l.stream.Flush() }
func (l *Link) Soon(c *serve.Call)                   { l.stream.Soon(c) }
func (*Link) Ready(int64) bool                       { return true }
func (*Link) Awaits(call.Need)                       {}
func (*Link) Resumed(uint64)                         {}
func (*Link) Decided(*call.Outcome, error)           {}
