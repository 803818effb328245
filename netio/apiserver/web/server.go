// Package web serves HTTP: the JSON gateway (also over websockets), health checks, the version,
// metrics and debug pages.
//
// The gateway converts requests to in-process gRPC calls, so the services alone decide their
// semantics and admission. Health checks are not API calls: they query the member directly.
//
// Each request has its own goroutine. A Server is safe for concurrent use.
package web

import (
	"context"
	"net"
	"net/http"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/netio/apiserver/requestlog"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/serve"
)

// HealthSource is the member as health and version checks see it. It is safe for concurrent use.
type HealthSource interface {
	call.Local
	// Wait performs a call's blocking step, such as a linearizable read, and returns the result.
	Wait(context.Context, call.Need) call.Result
}

// Config configures a Server.
type Config struct {
	// Member is the member's configuration.
	config.Member
	// MessageBytes bounds a message of a client, as gRPC does.
	MessageBytes int
	// Budget is charged for large requests while they are read. Nil means no bound.
	Budget *serve.Budget
	// HealthTimeout bounds the read that /health makes.
	HealthTimeout time.Duration
	// FilesMissing, if not nil, returns an error once the member can no longer write.
	FilesMissing func() error
	// Stuck returns an error while the event loop has stopped ticking. It may be nil.
	Stuck func() error
	// Vars, if not nil, returns JSON values by name, which /debug/vars adds to those of expvar.
	Vars func(context.Context) map[string]string
	// Exemplars adds trace exemplars to /metrics in the OpenMetrics format.
	Exemplars bool
	// Starting is apiserver.Config.Starting.
	Starting func() string
	// Registry is served at /metrics. The health checks add their metrics to it.
	Registry *prometheus.Registry
}

// GRPC is the gateway's connection to the services.
type GRPC interface {
	grpc.ClientConnInterface
	// Close cancels all calls.
	Close() error
}

// Server serves HTTP for one member.
type Server struct {
	config   Config
	member   HealthSource
	log      *zap.Logger
	grpc     GRPC
	requests *requestlog.Log
	lines    lineCache
	main     *http.Server // of the client port
	metrics  *http.Server // of --listen-metrics-urls

	// ready is set once the member serves clients, and not only health checks.
	ready              atomic.Bool
	healthy, unhealthy atomic.Uint64
	checks             *prometheus.GaugeVec
	checkTotal         *prometheus.CounterVec

	// unary counts the gateway's requests that end without the help of a client.
	unary atomic.Int64
	// shutdownCtx ends when shutdown begins, which notifies the websockets.
	shutdownCtx   context.Context
	beginShutdown context.CancelFunc
	// mu is held while a websocket is added, so that Close waits for all.
	mu      sync.Mutex
	sockets sync.WaitGroup
}

// New returns a server without listeners. See Serve, ServeMetrics and Ready.
func New(c Config, m HealthSource, g GRPC) (*Server, error) {
	s := &Server{config: c, member: m, log: c.Logger, grpc: g, requests: requestlog.New(&c.Member)}
	s.shutdownCtx, s.beginShutdown = context.WithCancel(context.Background())
	s.checks, s.checkTotal = newCheckMetrics()
	c.Registry.MustRegister(
		prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "etcd_server_health_success", Help: "The total number of successful health checks"},
			func() float64 { return float64(s.healthy.Load()) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "etcd_server_health_failures", Help: "The total number of failed health checks"},
			func() float64 { return float64(s.unhealthy.Load()) }),
		s.checks, s.checkTotal,
	)
	main, err := s.newMainHandler()
	if err != nil {
		return nil, err
	}
	s.main = newHTTPServer(s.countUnary(s.closeUntilReady(main)))
	s.metrics = newHTTPServer(s.newMetricsMux())
	return s, nil
}

// closeUntilReady keeps clients from reusing a diagnostic connection for a request that should wait
// until the member is ready.
func (s *Server) closeUntilReady(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 1 && !s.ready.Load() {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// Main and Metrics return the handlers for HTTP/2: all routes, and only metrics and health.
func (s *Server) Main() http.Handler    { return s.main.Handler }
func (s *Server) Metrics() http.Handler { return s.metrics.Handler }

// Serve serves HTTP/1 on l. It blocks until Drain or Close.
func (s *Server) Serve(l net.Listener) error { return s.main.Serve(l) }

// ServeMetrics is Serve for only metrics and health checks.
func (s *Server) ServeMetrics(l net.Listener) error { return s.metrics.Serve(l) }

// Ready makes health checks report that the member serves clients.
func (s *Server) Ready() { s.ready.Store(true) }

// End starts closing the websockets. It must precede Close.
func (s *Server) End() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.beginShutdown()
}

// Drain makes the client port's HTTP/1 connections close after their current request. busy reports
// whether the gateway still handles a unary request, whose call may not have started yet.
func (s *Server) Drain() (busy func() bool) {
	// A connection counts as idle, and is closed, until its request is parsed. Unlike
	// SetKeepAlivesEnabled, Shutdown also keeps that request from being executed.
	expired, cancel := context.WithCancel(context.Background())
	cancel()
	_ = s.main.Shutdown(expired) // Close waits for the other connections
	return func() bool { return s.unary.Load() > 0 }
}

// countUnary maintains Server.unary.
func (s *Server) countUnary(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path.Base(r.URL.Path) {
		case "watch", "keepalive", "observe", "snapshot":
		default:
			if r.Method == http.MethodPost {
				s.unary.Add(1)
				defer s.unary.Add(-1)
			}
		}
		next.ServeHTTP(w, r)
	})
}

// Close lets requests in flight finish until ctx is done, and aborts the rest. The services must
// still be running, as gateway requests need them.
func (s *Server) Close(ctx context.Context) {
	if s.main.Shutdown(ctx) != nil {
		_ = s.main.Close()
	}
	if s.metrics.Shutdown(ctx) != nil {
		_ = s.metrics.Close()
	}
	// Wait for the websockets first, as their last responses use the gateway's connection.
	defer context.AfterFunc(ctx, s.closeGRPC)()
	s.sockets.Wait()
	s.closeGRPC()
}

func (s *Server) closeGRPC() { _ = s.grpc.Close() }
