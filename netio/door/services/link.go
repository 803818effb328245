package services

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/door/rpcserver"
	"github.com/detcd/detcd/netio/door/wire"
	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/node/watch"
)

// way is how the bytes of a call come and go: over a connection (rpcserver.Call, which says what
// each method does), or within the process (pipe).
type way interface {
	Own(rpcserver.Waker)
	Peer() *rpcserver.Peer
	Field(name string) string
	Metadata() metadata.MD
	Err() error
	Receive() (message []byte, came bool, err error)
	TakeMemory() serve.Reservation
	Progress() (sent int64, blocked bool)
	Send(rpcserver.Message) error
	Push() (port.Progress, error)
	Flush()
	Soon(rpcserver.Task)
	Finish(*status.Status)
}

// link implements serve.Link for any way. It turns bytes into messages and back, and counts.
type link struct {
	way
	call   serve.Call
	srv    *Server
	method *method
	start  time.Time
	waits  waitLog
	traced *tracing.Request
	// counted: the call's end is in the metrics. That of a unary call is when its answer is made.
	counted bool
	// plain: messages leave as the bytes that they are encoded to.
	plain bool
	// requestBytes is the size of the last message that was received.
	requestBytes int32
	watch        *wire.WatchEncoder
}

var _ serve.Meter = (*link)(nil)

// gzipCopies and jsonCopies are call.Caller.Copies. gzip's buffer grows by doubling. The gateway
// gathers a response, decodes it, and writes its text twice, each into a growing buffer.
const gzipCopies, jsonCopies = 2, 8

// open makes a call of what has come by a way.
func (srv *Server) open(w way, m *method, copies int64) *serve.Call {
	l := &link{way: w, srv: srv, method: m, start: time.Now(), plain: copies == 0}
	who := srv.caller(w.Field, w.Peer())
	who.Copies = copies
	srv.carrier.Open(&l.call, m.carried, who, l)
	srv.begun(m, w.Field)
	switch {
	case m.carried.Path == serve.Snapshot.Path: // a backup may use the time that a stop has
	case m.kind != unaryKind:
		if !srv.streams.enter(&l.call, who.RequiresLeader) {
			l.call.End(rpctypes.ErrGRPCStopped)
		}
	case srv.config.Tracer != nil:
		ctx := metadata.NewIncomingContext(context.Background(), w.Metadata())
		l.traced = srv.config.Tracer.Begin(ctx, m.service+"/"+m.name, l.start)
	}
	w.Own(&l.call)
	return &l.call
}

// burst is room for the calls that one read has brought.
type burst struct {
	calls []*serve.Call
	asks  []call.Wait
}

var bursts = sync.Pool{New: func() any { return new(burst) }}

// begin is rpcserver.Config.Begin.
func (srv *Server) begin(calls []*rpcserver.Call) {
	b := bursts.Get().(*burst)
	for _, c := range calls {
		copies := int64(0)
		if c.Compresses() {
			copies = gzipCopies
		}
		b.calls = append(b.calls, srv.open(c, c.Method().(*method), copies))
	}
	b.asks = srv.carrier.Begin(b.calls, b.asks)
	clear(b.calls)
	b.calls = b.calls[:0]
	bursts.Put(b)
}

// Ended implements node.Patience. Package call knows no contexts.
func (l *link) Ended() error {
	switch err := l.Err(); {
	case err == nil:
		return nil
	case errors.Is(err, context.DeadlineExceeded):
		return call.ErrClientLate
	}
	return call.ErrClientGone
}

// Receive implements serve.Link.
func (l *link) Receive(m proto.Message) (bool, error) {
	b, came, err := l.way.Receive()
	if came {
		l.method.received.Add(1)
		l.requestBytes = int32(len(b))
		err = rpcserver.Unreadable(l.srv.codec.Unmarshal(mem.BufferSlice{mem.SliceBuffer(b)}, m))
	}
	return came && err == nil, err
}

// Ready implements serve.Link.
func (l *link) Ready(int64) bool { return true }

// Request implements serve.Meter.
func (l *link) Request() (size int64, reserved serve.Reservation) {
	return int64(l.requestBytes), l.TakeMemory()
}

// Send implements serve.Link. What the state machine stores is written out as it is.
func (l *link) Send(answer any) error {
	srv := l.srv
	switch a := answer.(type) {
	case call.RangeAnswer:
		answer = wire.EncodeRange(wire.HeaderOf(a.Header), a.Result)
	case *call.Chunk:
		answer = wire.EncodeChunk(a, srv.backend.Status())
	default:
		srv.traffic.countAnswer(answer)
	}
	if l.method.sent.Add(1); l.method.kind == unaryKind {
		l.count(nil)
	}
	return l.send(answer)
}

// Tell implements serve.Link. On a connection small responses are encoded together: thousands of
// watchers may be told one event.
func (l *link) Tell(out []watch.Response) (taken int, _ error) {
	if l.watch == nil {
		l.watch = new(wire.WatchEncoder)
	}
	s := l.srv.backend.Status()
	h := wire.Header{Cluster: s.ClusterID, Member: uint64(s.ID), Term: s.ShownTerm()}
	if l.plain && len(out) > 1 {
		if data, n := l.watch.EncodeSmall(l.srv.codec, h, out); n > 0 {
			l.method.sent.Add(uint64(n))
			return n, l.way.Send(rpcserver.Framed(data))
		}
	}
	l.method.sent.Add(1)
	return 1, l.send(l.watch.Encode(h, &out[0]))
}

func (l *link) send(answer any) error {
	srv := l.srv
	if size, next := srv.codec.InPieces(answer); next != nil {
		return l.way.Send(rpcserver.InPieces(size, next))
	}
	data, err := srv.codec.Marshal(answer)
	if err != nil {
		return status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
	}
	return l.way.Send(rpcserver.Whole(data))
}

// Push implements serve.Link.
func (l *link) Push() (port.Progress, error) {
	progress, err := l.way.Push()
	if progress == port.Sent && l.watch != nil {
		l.watch.Forget()
	}
	return progress, err
}

// Soon implements serve.Link.
func (l *link) Soon(c *serve.Call) { l.way.Soon(c) }

// Awaits implements serve.Link.
func (l *link) Awaits(need call.Need) {
	if l.waits.begin(need); l.traced != nil && need.Kind == call.Propose {
		l.traced.ID().Note(need.Request)
	}
}

// Resumed implements serve.Link.
func (l *link) Resumed(entry uint64) { l.waits.end(entry) }

// Decided implements serve.Link.
func (l *link) Decided(_ *call.Outcome, err error) {
	l.srv.traffic.countDecided(l.method.carried.Path, l.start, &l.waits, err)
}

// Finish implements serve.Link.
func (l *link) Finish(err error) {
	st := rpcserver.StatusOf(err)
	if l.count(st); l.method.kind != unaryKind {
		l.srv.streams.leave(&l.call)
	}
	if err == nil && l.method.carried.Path == serve.Snapshot.Path {
		l.srv.traffic.backup.Store(time.Now().Unix())
	}
	l.way.Finish(st)
}

// count tells the metrics, the trace and the log of slow calls how the call has ended.
func (l *link) count(st *status.Status) {
	if l.counted {
		return
	}
	l.counted = true
	took := time.Since(l.start)
	l.srv.ended(l.method, st.Code(), took, l.traced)
	if l.traced != nil {
		l.srv.trace(l.traced, l.start, l.start.Add(took), &l.waits, st.Err())
	}
	if l.srv.isSlow(l.method, took) {
		l.srv.warnSlow(l.Peer().Addr, l.method, l.start, took, &l.waits, st.Err())
	}
}
