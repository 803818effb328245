package apiserver

import (
	"context"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

// instrumentedTransport adds metrics, traces and the slow request log to a frontend.CallTransport.
type instrumentedTransport struct {
	frontend.CallTransport
	srv    *Server
	peer   *peerInfo
	method *methodMetrics
	start  time.Time
	waits  waitLog
	span   *tracing.Request
	// recorded is set once recordEnd has run. A unary call ends when its response is ready.
	recorded bool
}

// openCall creates the call of a stream. Without a token, the user is the client certificate's
// common name. As in etcd, that does not authenticate a call of the gateway; it is only logged.
func (srv *Server) openCall(b frontend.ByteStream, peer *peerInfo, m *methodMetrics) *serve.Call {
	l := &instrumentedTransport{srv: srv, peer: peer, method: m, start: time.Now()}
	caller := frontend.Caller(b, peer.Host)
	caller.InProcess = listen.InProcess(peer.Addr)
	_, caller.Dedicated = b.(*pipe)
	certName := ""
	if caller.Token == "" && srv.config.ClientTLS.ClientCertAuth && peer.TLS != nil {
		if chains := peer.TLS.State.VerifiedChains; len(chains) > 0 {
			certName = chains[0][0].Subject.CommonName
		}
	}
	if _, isGateway := b.(*pipe); certName != "" && !isGateway {
		caller.User = certName
		caller.AuthRevision = statemachine.CertAuthRevision
	}
	srv.recordStart(m, b.Field(rpctypes.MetadataClientAPIVersionKey))
	if srv.config.Tracer != nil && m.kind == unaryKind && m.service != healthService {
		md := metadata.Pairs("traceparent", b.Field("traceparent"), "tracestate", b.Field("tracestate"))
		ctx := metadata.NewIncomingContext(context.Background(), md)
		l.span = srv.config.Tracer.Begin(ctx, m.service+"/"+m.name, l.start)
	}
	var interceptor serve.Transport = l
	if srv.requests != nil {
		logged := srv.requests.Begin(m.api.Path, peer.Addr, certName, l.start)
		interceptor = &loggedTransport{l, logged}
	}
	srv.frontend.Open(&l.CallTransport, interceptor, b, m.api, caller)
	return &l.Call
}

const healthService = "grpc.health.v1.Health"

// callBatch is scratch space for the calls of one read.
type callBatch struct {
	calls []*serve.Call
	waits []call.Wait
}

var callBatches = sync.Pool{New: func() any { return new(callBatch) }}

// startCalls implements connConfig.Start.
func (srv *Server) startCalls(streams []*frontend.Stream, peer *peerInfo) {
	b := callBatches.Get().(*callBatch)
	for _, s := range streams {
		m := srv.methods.api[s.Method().Index]
		b.calls = append(b.calls, srv.openCall(s, peer, m))
	}
	b.waits = srv.frontend.Begin(b.calls, b.waits)
	clear(b.calls)
	b.calls = b.calls[:0]
	callBatches.Put(b)
}

// Receive implements serve.Transport.
func (l *instrumentedTransport) Receive(m proto.Message) (bool, error) {
	ok, err := l.CallTransport.Receive(m)
	if ok {
		l.method.received.Add(1)
	}
	return ok, err
}

// Send implements serve.Transport.
func (l *instrumentedTransport) Send(resp any) error {
	l.srv.traffic.countResponse(resp)
	l.method.sent.Add(1)
	if l.method.kind == unaryKind {
		l.recordEnd(nil)
	}
	return l.CallTransport.Send(resp)
}

// SendWatchResponses implements serve.Transport.
func (l *instrumentedTransport) SendWatchResponses(responses []watch.Response) (int, error) {
	taken, err := l.CallTransport.SendWatchResponses(responses)
	l.method.sent.Add(uint64(taken))
	return taken, err
}

// Awaits implements serve.Transport.
func (l *instrumentedTransport) Awaits(need call.Need) {
	l.waits.begin(need)
	if l.span != nil && need.Kind == call.Propose {
		l.span.ID().Attach(need.Request)
	}
}

// Resumed implements serve.Transport.
func (l *instrumentedTransport) Resumed(entry uint64) { l.waits.end(entry) }

// Decided implements serve.Transport.
func (l *instrumentedTransport) Decided(_ *call.Outcome, err error) {
	l.srv.traffic.countDecided(l.method.api.Path, l.start, &l.waits, err)
}

// Finish implements serve.Transport.
func (l *instrumentedTransport) Finish(err error) {
	l.recordEnd(frontend.StatusOf(err))
	if err == nil && l.method.api.Path == serve.Snapshot.Path {
		l.srv.traffic.lastSnapshotSent.Store(time.Now().Unix())
	}
	l.CallTransport.Finish(err)
}

// recordEnd records the call's result in the metrics, the trace and the slow request log.
func (l *instrumentedTransport) recordEnd(st *status.Status) {
	if l.recorded {
		return
	}
	l.recorded = true
	took := time.Since(l.start)
	l.srv.recordEnd(l.method, st.Code(), took, l.span)
	if l.span != nil {
		l.srv.endTrace(l.span, l.start, l.start.Add(took), &l.waits, st.Err())
	}
	if l.srv.shouldWarnSlow(l.method, took) {
		l.srv.warnSlow(l.peer.Addr, l.method, l.start, took, &l.waits, st.Err())
	}
}
