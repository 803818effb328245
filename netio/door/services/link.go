package services

import (
	"context"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/door/rpcserver"
	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/frontend"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

// link adds metrics, traces and the log of slow calls to a frontend.Link.
type link struct {
	frontend.Link
	srv    *Server
	peer   *rpcserver.Peer
	method *method
	start  time.Time
	waits  waitLog
	traced *tracing.Request
	// counted: the call's end is in the metrics. That of a unary call is when its answer is made.
	counted bool
}

var _ serve.Meter = (*link)(nil)

// open makes a call of a stream. Without a token, the caller is whom its certificate names.
func (srv *Server) open(b frontend.ByteStream, from *rpcserver.Peer, m *method) *serve.Call {
	l := &link{srv: srv, peer: from, method: m, start: time.Now()}
	who := frontend.Caller(b, from.Host)
	if who.Token == "" && srv.config.ClientTLS.ClientCertAuth && from.TLS != nil {
		chains := from.TLS.State.VerifiedChains
		if len(chains) > 0 && chains[0][0].Subject.CommonName != "" {
			who.User, who.AuthRevision = chains[0][0].Subject.CommonName, statemachine.Certified
		}
	}
	srv.begun(m, b.Field(rpctypes.MetadataClientAPIVersionKey))
	if srv.config.Tracer != nil && m.kind == unaryKind && m.service != healthService {
		md := metadata.Pairs("traceparent", b.Field("traceparent"), "tracestate", b.Field("tracestate"))
		ctx := metadata.NewIncomingContext(context.Background(), md)
		l.traced = srv.config.Tracer.Begin(ctx, m.service+"/"+m.name, l.start)
	}
	srv.frontend.Open(&l.Link, l, b, m.api, who)
	return &l.Call
}

const healthService = "grpc.health.v1.Health"

// burst is room for the calls that one read has brought.
type burst struct {
	calls []*serve.Call
	asks  []call.Wait
}

var bursts = sync.Pool{New: func() any { return new(burst) }}

// start is rpcserver.Config.Start.
func (srv *Server) start(streams []*frontend.Stream, from *rpcserver.Peer) {
	b := bursts.Get().(*burst)
	for _, s := range streams {
		m := srv.methods.api[s.Method().Owner.(*frontend.Method).Index]
		b.calls = append(b.calls, srv.open(s, from, m))
	}
	b.asks = srv.frontend.Begin(b.calls, b.asks)
	clear(b.calls)
	b.calls = b.calls[:0]
	bursts.Put(b)
}

// Receive implements serve.Link.
func (l *link) Receive(m proto.Message) (bool, error) {
	came, err := l.Link.Receive(m)
	if came {
		l.method.received.Add(1)
	}
	return came, err
}

// Send implements serve.Link.
func (l *link) Send(answer any) error {
	l.srv.traffic.countAnswer(answer)
	if l.method.sent.Add(1); l.method.kind == unaryKind {
		l.count(nil)
	}
	return l.Link.Send(answer)
}

// Tell implements serve.Link.
func (l *link) Tell(out []watch.Response) (int, error) {
	taken, err := l.Link.Tell(out)
	l.method.sent.Add(uint64(taken))
	return taken, err
}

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
	l.srv.traffic.countDecided(l.method.api.Path, l.start, &l.waits, err)
}

// Finish implements serve.Link.
func (l *link) Finish(err error) {
	l.count(frontend.StatusOf(err))
	if err == nil && l.method.api.Path == serve.Snapshot.Path {
		l.srv.traffic.backup.Store(time.Now().Unix())
	}
	l.Link.Finish(err)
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
		l.srv.warnSlow(l.peer.Addr, l.method, l.start, took, &l.waits, st.Err())
	}
}
