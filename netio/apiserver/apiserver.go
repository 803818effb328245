// Package apiserver is the client API server. It runs package frontend on real sockets, and adds
// metrics, traces and the slow request log. A Server starts and stops gRPC, HTTP (package web) and
// the listeners (package listen) together. Package call defines the semantics of each call.
//
// Requests arrive on HTTP/2 connections, or in process, from the gateway or a DirectClient. One
// goroutine reads each connection, and any goroutine with output writes it. The listener provides
// TLS, and net/http serves HTTP/1. API calls need no goroutine. Other services, such as reflection,
// have grpc-go handlers, each in a goroutine.
//
// A Server is safe for concurrent use, but RegisterService must precede Serve.
package apiserver

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/apiserver/requestlog"
	"github.com/detcd/detcd/netio/apiserver/web"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
)

// Backend is the member that a Server serves. It is safe for concurrent use. The caller must
// release the views that it returns.
type Backend interface {
	serve.Member
	web.HealthSource
	// SetTurnHooks registers hooks for the goroutine that runs a turn: hold before the turn, and do
	// after it. do may run deferred work while free reports that the goroutine is idle. It must not
	// block.
	SetTurnHooks(hold func(), do func(free func() bool))
}

// Config configures a Server. Registry defaults to a new registry, and Logger to a no-op logger.
type Config struct {
	// Member is the member's configuration. A zero HeartbeatInterval, ElectionTimeout or
	// WatchProgressInterval selects etcd's default.
	config.Member
	// Admitter admits and routes all calls. It logs to Member.Logger.
	call.Admitter
	// EntryTimes, if not nil, returns the timestamps of a recent Raft log entry.
	EntryTimes func(index uint64) EntryTimes
	// Tracer, if not nil, creates request spans, which metrics use as exemplars.
	Tracer *tracing.Tracer
	// Registry receives the server's metrics.
	Registry *prometheus.Registry
	// MemoryLimit returns the process's memory limit in bytes, which sizes the budget of its calls.
	// Nil or math.MaxInt64 means no limit.
	MemoryLimit func() int64
	// MemoryFits is serve.BudgetConfig.Fits.
	MemoryFits func(bytes int64) bool
	// HealthTimeout bounds the read of /health. The default is 7 s, as in etcd.
	HealthTimeout time.Duration
	// Starting, if not nil, describes the member's startup phase, and returns "" once it has
	// started. Until then, only Metrics listeners may be served.
	Starting func() string
	// Stuck returns an error while the event loop has stopped ticking. It may be nil.
	Stuck func() error
	// Vars, if not nil, returns JSON values by name, which /debug/vars adds to those of expvar.
	Vars func(context.Context) map[string]string

	// largePinned is frontend.ServerConfig.LargePinned. Only tests set it.
	largePinned time.Duration
	// stallTimeout is serve.BudgetConfig.StallTimeout. Only tests set it.
	stallTimeout time.Duration
	// poolBytes, if not 0, is a fixed size of the memory pool. Only tests set it.
	poolBytes int64
}

// Traffic selects the protocols of a listener.
type Traffic uint8

// Kinds of traffic.
const (
	// All is gRPC and HTTP.
	All Traffic = iota
	// GRPC is gRPC only.
	GRPC
	// HTTP is HTTP only.
	HTTP
	// Metrics is only /metrics and the health checks.
	Metrics
)

// Server is the client API server of one member.
type Server struct {
	config   Config
	backend  Backend
	log      *zap.Logger
	slow     slowLog
	requests *requestlog.Log
	methods  *methodTable
	traffic  trafficMetrics
	host     host
	frontend *frontend.Server
	budget   *serve.Budget

	// conns serves HTTP/2, and web HTTP/1 and the plain requests of conns. web's gateway makes its
	// calls through inProcess, and a DirectClient through direct.
	conns     *connServer
	web       *web.Server
	inProcess inProcessConn
	direct    inProcessConn

	// inFlight counts the calls in progress, except long-lived streams.
	inFlight atomic.Int64
	// cancel stops the background goroutines.
	cancel  context.CancelFunc
	running sync.WaitGroup
	// closed ends when no connection is left.
	closed     context.Context
	markClosed context.CancelFunc

	// rejections logs TLS handshakes that fail.
	rejections *tls.Rejections
	// holdClients is set by HoldClients. Ready cancels starting, which releases the clients.
	holdClients atomic.Bool
	starting    context.Context
	markStarted context.CancelFunc

	mu        sync.Mutex
	splitters map[*listen.Splitter]Traffic
	serving   sync.WaitGroup
}

// New returns a server without listeners. See Serve and Ready.
func New(c Config, b Backend) (*Server, error) {
	if err := requestlog.Check(&c.Member); err != nil {
		return nil, err
	}
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
	if c.Registry == nil {
		c.Registry = prometheus.NewRegistry()
	}
	if c.HealthTimeout == 0 {
		c.HealthTimeout = 7 * time.Second
	}
	log := logging.NewPort(c.Logger)
	srv := &Server{config: c, backend: b, log: c.Logger, requests: requestlog.New(&c.Member),
		methods: newMethodTable(c.ExtensiveMetrics), rejections: tls.NewRejections(log, "client"),
		splitters: map[*listen.Splitter]Traffic{}}
	srv.config.Admitter.Log = log
	srv.slow.log = c.Logger
	srv.host.log = c.Logger
	srv.budget = serve.NewBudget(serve.BudgetConfig{
		Host: &srv.host, Log: log, Fits: c.MemoryFits, StallTimeout: c.stallTimeout,
	})
	srv.frontend = srv.newFrontend()
	srv.resizePool()
	srv.initConns()
	srv.inProcess.init(srv)
	srv.direct.init(srv)
	srv.traffic.init()
	srv.registerMetrics(c.Registry)
	var err error
	srv.web, err = web.New(web.Config{
		Member: c.Member, FilesMissing: c.FilesMissing, Stuck: c.Stuck, Vars: c.Vars,
		Registry:     c.Registry,
		MessageBytes: frontend.MessageBytes(c.Limits), Exemplars: c.Tracer != nil,
		HealthTimeout: c.HealthTimeout, Starting: c.Starting, Budget: srv.budget,
	}, b, &srv.inProcess)
	if err != nil {
		return nil, err
	}
	b.SetTurnHooks(srv.conns.Hold, srv.conns.Release)
	srv.starting, srv.markStarted = context.WithCancel(context.Background())
	srv.closed, srv.markClosed = context.WithCancel(context.Background())
	ctx, cancel := context.WithCancel(context.Background())
	srv.cancel = cancel
	srv.running.Go(func() { srv.tickLoop(ctx) })
	srv.running.Go(func() { srv.prepareUsage(ctx) })
	return srv, nil
}

// Serve serves l in the background, until Close. With credentials it requires TLS, unless plain
// also allows plaintext.
func (srv *Server) Serve(
	l net.Listener, credentials *tls.Credentials, plain bool, traffic Traffic,
) {
	s := listen.NewSplitter(l, credentials, plain, srv.logRejection)
	if srv.holdClients.Load() && !listen.InProcess(l.Addr()) {
		s.Hold(srv.starting, isDiagnostic)
	}
	srv.mu.Lock()
	srv.splitters[s] = traffic
	srv.mu.Unlock()
	scope := listenerScope{GRPC: traffic == All || traffic == GRPC}
	switch traffic {
	case All, HTTP:
		scope.Plain = srv.web.Main()
		srv.serving.Go(func() { _ = srv.web.Serve(s.HTTP1) })
	case Metrics:
		scope.Plain = srv.web.Metrics()
		srv.serving.Go(func() { _ = srv.web.ServeMetrics(s.HTTP1) })
	case GRPC:
		s.HTTP1.Close()
	}
	srv.serving.Go(func() { _ = srv.conns.Serve(s.HTTP2, scope) })
	srv.serving.Go(func() {
		if err := s.Serve(); err != nil && err != net.ErrClosed {
			srv.log.Warn("stopped accepting clients", zap.String("address", l.Addr().String()),
				zap.Error(err))
		}
	})
}

// logRejection logs a connection that failed before its protocol was known.
func (srv *Server) logRejection(r listen.Rejection) {
	if r.TLS != nil {
		srv.rejections.Record(r.TLS, r.Err)
		return
	}
	srv.log.Debug("rejected connection on client endpoint", zap.String("remote-addr",
		r.Conn.RemoteAddr().String()), zap.String("server-name", ""), zap.Error(r.Err))
}

// SetNotServing makes gRPC health checks report that the member no longer serves clients.
func (srv *Server) SetNotServing() { srv.frontend.SetServing(false) }

// Ready makes health checks report that the member serves clients, and releases held connections.
func (srv *Server) Ready() {
	srv.web.Ready()
	srv.frontend.SetServing(true)
	srv.markStarted()
}
