package apiserver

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

	"github.com/detcd/detcd/netio/apiserver/requestlog"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/http2"
	"github.com/detcd/detcd/node/api/serve"
)

// ServicesBackend is the member behind the services. It is safe for concurrent use. The caller must release
// the views that it returns.
type ServicesBackend interface {
	serve.Member
	// SetTurnHooks registers hooks for the goroutine that runs a turn: hold before the turn, and do
	// after it. do may run deferred work while free reports that the goroutine is idle. It must not
	// block.
	SetTurnHooks(hold func(), do func(free func() bool))
}

// ServicesConfig configures a Server.
type ServicesConfig struct {
	// Member is the member's configuration. A zero ElectionTimeout or WatchProgressInterval selects
	// etcd's default.
	config.Member
	// Admitter admits and routes all calls. It logs to Member.Logger.
	call.Admitter
	// EntryTimes, if not nil, returns the timestamps of a recent Raft log entry.
	EntryTimes func(index uint64) EntryTimes
	// Tracer, if not nil, creates request spans, which metrics use as exemplars.
	Tracer *tracing.Tracer
	// Registry receives the services' metrics.
	Registry *prometheus.Registry
	// MemoryLimit returns the process's memory limit in bytes, which sizes the budget of its calls.
	// Nil or math.MaxInt64 means no limit.
	MemoryLimit func() int64
	// MemoryFits is serve.BudgetConfig.Fits.
	MemoryFits func(bytes int64) bool
	// ConnContext is apiserver.RPCConfig.ConnContext.
	ConnContext func(context.Context, net.Conn) context.Context
	// largePinned is defaultLargePinned if 0. Only tests set it.
	largePinned time.Duration
	// stallTimeout is serve.BudgetConfig.StallTimeout. Only tests set it.
	stallTimeout time.Duration
	// poolBytes, if not 0, is a fixed size of the memory pool. Only tests set it.
	poolBytes int64
}

// Services serves the gRPC services of one member.
type Services struct {
	config   ServicesConfig
	admitter *call.Admitter
	backend  ServicesBackend
	log      *zap.Logger
	slow     slowLog
	requests *requestlog.Log
	methods  *methodTable
	traffic  trafficMetrics
	host     host
	frontend *frontend.Server
	budget   *serve.Budget

	// rpcServer serves network clients, and inside serves the gateway.
	rpcServer *RPCServer
	inProcess InProcess

	// inFlight counts the calls in progress, except long-lived streams.
	inFlight atomic.Int64
	// cancel stops the background goroutines.
	cancel  context.CancelFunc
	running sync.WaitGroup
	// closed ends when no connection is left.
	closed     context.Context
	markClosed context.CancelFunc
}

// NewServices returns a server without listeners. See Serve and Ready.
func NewServices(c ServicesConfig, b ServicesBackend) *Services {
	if c.ElectionTimeout == 0 {
		c.ElectionTimeout = defaultElectionTimeout
	}
	srv := &Services{config: c, backend: b, log: c.Logger, methods: newMethodTable(c.ExtensiveMetrics)}
	srv.admitter = &srv.config.Admitter
	srv.admitter.Log = logging.NewPort(c.Logger)
	srv.slow.log = c.Logger
	srv.requests = requestlog.New(&c.Member)
	srv.host.log = c.Logger
	srv.budget = serve.NewBudget(serve.BudgetConfig{
		Host: &srv.host, Log: srv.admitter.Log, Fits: c.MemoryFits, StallTimeout: c.stallTimeout,
	})
	srv.frontend = srv.newFrontend()
	srv.resizePool()
	srv.initRPCServer()
	srv.inProcess.srv = srv
	srv.inProcess.ctx, srv.inProcess.cancel = context.WithCancel(context.Background())
	b.SetTurnHooks(srv.rpcServer.Hold, srv.rpcServer.Release)
	srv.traffic.init()
	srv.registerMetrics(c.Registry)
	ctx, cancel := context.WithCancel(context.Background())
	srv.cancel = cancel
	srv.closed, srv.markClosed = context.WithCancel(context.Background())
	srv.running.Go(func() { srv.tickLoop(ctx) })
	srv.running.Go(func() { srv.prepareUsage(ctx) })
	return srv
}

// Admitter returns the admitter, which admits and routes all calls.
func (srv *Services) Admitter() *call.Admitter { return srv.admitter }

// Methods returns the served methods, by service.
func (srv *Services) Methods() map[string]grpc.ServiceInfo { return srv.rpcServer.GetServiceInfo() }

// MessageBytes bounds a message of a client.
func MessageBytes(l call.Limits) int { return frontend.MessageBytes(l) }

// Serve serves the connections of l. It blocks until l is closed.
func (srv *Services) Serve(l net.Listener, scope Scope) error {
	return srv.rpcServer.Serve(l, scope)
}

// InProcess returns the in-process client connection.
func (srv *Services) InProcess() *InProcess { return &srv.inProcess }

// SetNotServing reverts Ready.
func (srv *Services) SetNotServing() { srv.frontend.SetServing(false) }

// Ready makes gRPC health checks report that the member serves clients.
func (srv *Services) Ready() { srv.frontend.SetServing(true) }

// EndStreams sends GOAWAY, and ends all current and future long-lived streams. It must precede
// Close.
func (srv *Services) EndStreams() {
	srv.rpcServer.SendGoAway()
	srv.cancel()
	srv.frontend.Stop()
}

// Close stops the server. Calls in flight may finish until ctx is done. If it has to abort any, it
// returns false.
func (srv *Services) Close(ctx context.Context) (finished bool) {
	finished = srv.rpcServer.Shutdown(ctx) == nil || srv.inFlight.Load() == 0
	srv.rpcServer.Close()
	srv.markClosed()
	_ = srv.inProcess.Close() // never fails
	srv.running.Wait()
	srv.slow.flush()
	srv.requests.Flush()
	return finished
}

// tickLoop ticks the frontend and resizes the memory budget, until ctx ends.
func (srv *Services) tickLoop(ctx context.Context) {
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

// http2Config returns the limits of a connection. If either keepalive setting is 0, gRPC's defaults
// apply to both (2 h and 20 s), as in etcd. So an interval alone does not disconnect a client that
// acks late.
func http2Config(c *config.Member) http2.Config {
	limits := frontend.Windows()
	limits.MaxStreams = c.MaxConcurrentStreams
	limits.MinPingInterval = c.KeepAliveMinTime
	if c.KeepAliveInterval > 0 && c.KeepAliveTimeout > 0 {
		limits.PingAfter = c.KeepAliveInterval
		limits.PingTimeout = c.KeepAliveTimeout
	}
	return limits
}

// initRPCServer creates the gRPC server, and registers all services.
func (srv *Services) initRPCServer() {
	s := NewRPCServer(RPCConfig{
		HTTP2: http2Config(&srv.config.Member), MaxMessage: MessageBytes(srv.config.Limits), Codec: srv.frontend.Codec,
		Stream: srv.interceptStream, Lookup: frontend.Lookup, Start: srv.startCalls,
		ConnContext: srv.config.ConnContext, Budget: srv.budget, Accepts: srv.frontend.Accepts,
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
