// Package services runs node/frontend in a real process, and adds metrics, traces and the log of
// slow calls. Requests come over a connection (package rpcserver), or from the gateway within the
// process (inside.go).
//
// Concurrency: all methods of a Server may be called by any goroutine.
package services

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/door/rpcserver"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/frontend"
	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/serve"
)

// Backend is the member behind the services. Any goroutine may call it; views come pinned, and the caller releases them.
type Backend interface {
	serve.Member
	// Errands has hold called before each turn, and do after it, by whoever has taken it. do may do
	// work that the turn has left, as long as free says that its caller has nothing else to do. It
	// must not block.
	Errands(hold func(), do func(free func() bool))
}

// Config is what the services are told.
type Config struct {
	// Member is what the whole member is told. Where ElectionTimeout or WatchProgressInterval is 0, it is
	// etcd's default.
	config.Member
	// Gate is what all calls pass. It logs to Member.Logger.
	call.Gate
	// EntryTimes says when this member has written an entry of the log, and so on, as long as it remembers that. Nil: it is not known.
	EntryTimes func(index uint64) EntryTimes
	// Tracer makes spans of requests, which metrics then name as examples; nil: none are made.
	Tracer *tracing.Tracer
	// Registry takes what the services measure.
	Registry *prometheus.Registry
	// MemoryLimit returns how many bytes the process may take, which sizes the budget of its calls.
	// Nil or math.MaxInt64 means no limit.
	MemoryLimit func() int64
	// MemoryFits is serve.BudgetConfig.Fits.
	MemoryFits func(bytes int64) bool
	// ConnContext is rpcserver's.
	ConnContext func(context.Context, net.Conn) context.Context
	// largePinned is defaultLargePinned if 0. Only tests set it.
	largePinned time.Duration
	// stallTimeout is serve.BudgetConfig.StallTimeout. Only tests set it.
	stallTimeout time.Duration
}

// Server is the services of one member.
type Server struct {
	config   Config
	gate     *call.Gate
	backend  Backend
	log      *zap.Logger
	slow     slowLog
	methods  *methodTable
	traffic  trafficMetrics
	host     host
	frontend *frontend.Server
	budget   *serve.Budget

	// rpcServer serves those who come by the doors, inside the gateway.
	rpcServer *rpcserver.Server
	inside    Inside

	// inFlight counts the requests that are being answered; streams that would go on for ever do not count.
	inFlight atomic.Int64
	// cancel ends the background work.
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// New makes services that nobody reaches yet: see Serve and Ready.
func New(c Config, b Backend) *Server {
	if c.ElectionTimeout == 0 {
		c.ElectionTimeout = defaultElectionTimeout
	}
	srv := &Server{config: c, backend: b, log: c.Logger, methods: newMethodTable(c.ExtensiveMetrics)}
	srv.gate = &srv.config.Gate
	srv.gate.Log = logging.NewPort(c.Logger)
	srv.slow.log, srv.host.log = c.Logger, c.Logger
	srv.budget = serve.NewBudget(serve.BudgetConfig{
		Host: &srv.host, Log: srv.gate.Log, Fits: c.MemoryFits, StallTimeout: c.stallTimeout,
	})
	srv.frontend = srv.newFrontend()
	srv.resizePool()
	srv.initRPCServer()
	srv.inside.srv = srv
	srv.inside.ctx, srv.inside.cancel = context.WithCancel(context.Background())
	b.Errands(srv.rpcServer.Hold, srv.rpcServer.Release)
	srv.traffic.init()
	srv.registerMetrics(c.Registry)
	ctx, cancel := context.WithCancel(context.Background())
	srv.cancel = cancel
	srv.running.Go(func() { srv.tickLoop(ctx) })
	srv.running.Go(func() { srv.prepareUsage(ctx) })
	return srv
}

// Gate is what all calls pass.
func (srv *Server) Gate() *call.Gate { return srv.gate }

// Methods tells which methods are served, by service.
func (srv *Server) Methods() map[string]grpc.ServiceInfo { return srv.rpcServer.GetServiceInfo() }

// MessageBytes bounds a message of a client.
func MessageBytes(l call.Limits) int { return frontend.MessageBytes(l) }

// Serve answers what comes in on l, until Close. It blocks. For says what the listener is open for.
func (srv *Server) Serve(l net.Listener, scope rpcserver.Scope) error {
	return srv.rpcServer.Serve(l, scope)
}

// Inside is the services for callers within the process.
func (srv *Server) Inside() *Inside { return &srv.inside }

// Unready takes Ready back.
func (srv *Server) Unready() { srv.frontend.SetServing(false) }

// Ready has gRPC's health checks say that the member serves clients.
func (srv *Server) Ready() { srv.frontend.SetServing(true) }

// EndStreams ends the streams that would go on for ever, and those that come later. It is the first part of Close.
func (srv *Server) EndStreams() {
	srv.rpcServer.Goodbye()
	srv.cancel()
	srv.frontend.Stop()
}

// Close ends the services, after EndStreams. Requests under way may finish until ctx is done; what is left then is cut off, and the answer is false.
func (srv *Server) Close(ctx context.Context) (finished bool) {
	finished = srv.rpcServer.Shutdown(ctx) == nil || srv.inFlight.Load() == 0
	srv.rpcServer.Close()
	_ = srv.inside.Close() // never fails
	srv.running.Wait()
	srv.slow.flush()
	return finished
}

// tickLoop drives the frontend, and follows the memory limit and the data size, until ctx ends.
func (srv *Server) tickLoop(ctx context.Context) {
	for election, resize := time.Tick(srv.config.ElectionTimeout), time.Tick(resizeInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-election:
			srv.frontend.Tick()
		case <-resize:
			srv.resizePool()
		}
	}
}

// http2Config are those of a connection. The server pings a client as configured or, if one of the two
// settings is 0, as gRPC has it (after 2 h, and for 20 s). So does etcd: a client that answers late is not
// cut off by an interval alone.
func http2Config(c *config.Member) http2.Config {
	l := frontend.Windows()
	l.MaxStreams, l.MinPing = c.MaxConcurrentStreams, c.KeepAliveMinTime
	if c.KeepAliveInterval > 0 && c.KeepAliveTimeout > 0 {
		l.PingAfter, l.PingTimeout = c.KeepAliveInterval, c.KeepAliveTimeout
	}
	return l
}

// initRPCServer makes the server of all services.
func (srv *Server) initRPCServer() {
	s := rpcserver.New(rpcserver.Config{
		HTTP2: http2Config(&srv.config.Member), MaxMessage: MessageBytes(srv.config.Limits), Codec: srv.frontend.Codec,
		Stream: srv.interceptStream, Start: srv.startCalls, ConnContext: srv.config.ConnContext,
		Budget: srv.budget,
	})
	for _, d := range serviceDescs {
		s.RegisterService(d, nil)
	}
	s.RegisterService(&healthpb.Health_ServiceDesc, nil)
	registerReflection(s)
	srv.methods.add(s.GetServiceInfo())
	for _, api := range frontend.Methods {
		m := srv.methods.byName[api.Path]
		m.api = api
		srv.methods.api = append(srv.methods.api, m)
	}
	srv.rpcServer = s
}
