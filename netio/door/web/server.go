// Package web is what comes in over HTTP: the API as JSON (the gateway, also over websockets), health checks, the version, metrics, and pages for debugging.
//
// The gateway turns requests into gRPC calls within the process, so what a call means, and whether it is answered, is decided by the services alone.
// Health checks are no calls of the API: they ask the member itself.
//
// Concurrency: every request has a goroutine of its own; all methods of a Server may be called by any goroutine.
package web

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/serve"
)

// Checked is the member whose health and version are asked. Any goroutine may call it.
type Checked interface {
	call.Local
	// Wait waits for what a call needs.
	Wait(context.Context, call.Need) call.Result
}

// Config is what the pages are told.
type Config struct {
	// Member is what the whole member is told.
	config.Member
	// MessageBytes bounds a message of a client, as gRPC does.
	MessageBytes int
	// Budget is charged for large requests while they are read. Nil means no bound.
	Budget *serve.Budget
	// HealthTimeout bounds the read that /health makes.
	HealthTimeout time.Duration
	// Astray says why the member can write nothing any more; nil: it can. Nil: it always can.
	Astray func() error
	// Stuck returns an error while the event loop has stopped ticking. It may be nil.
	Stuck func() error
	// Exemplars has /metrics name traces as examples, where OpenMetrics is asked for.
	Exemplars bool
	// Starting is the door's: see there.
	Starting func() string
	// Registry is what /metrics shows; the health checks add their own.
	Registry *prometheus.Registry
}

// GRPC is the services behind the gateway.
type GRPC interface {
	grpc.ClientConnInterface
	// Close cuts off all calls.
	Close() error
}

// Server serves HTTP for one member.
type Server struct {
	config  Config
	member  Checked
	log     *zap.Logger
	grpc    GRPC
	main    *http.Server // of the client port
	metrics *http.Server // of --listen-metrics-urls

	// ready: the member serves clients, and not only its health checks.
	ready              atomic.Bool
	healthy, unhealthy atomic.Uint64
	checks             *prometheus.GaugeVec
	checkTotal         *prometheus.CounterVec

	// shutdownCtx ends when the doors close: the websockets are told.
	shutdownCtx   context.Context
	beginShutdown context.CancelFunc
	// mu is held where a websocket is begun, so that Close knows of all.
	mu      sync.Mutex
	sockets sync.WaitGroup
}

// New makes a server that nobody reaches yet: see Serve, ServeMetrics and Ready.
func New(c Config, m Checked, g GRPC) (*Server, error) {
	s := &Server{config: c, member: m, log: c.Logger, grpc: g}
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
	s.main, s.metrics = newHTTPServer(s.closeUntilReady(main)), newHTTPServer(s.newMetricsMux())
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

// Main and Metrics serve requests that come over HTTP/2: all pages, and those for metrics and health alone.
func (s *Server) Main() http.Handler    { return s.main.Handler }
func (s *Server) Metrics() http.Handler { return s.metrics.Handler }

// Serve answers what comes in on l over HTTP/1, until Close. It blocks.
func (s *Server) Serve(l net.Listener) error { return s.main.Serve(l) }

// ServeMetrics answers requests for metrics and health alone. It blocks.
func (s *Server) ServeMetrics(l net.Listener) error { return s.metrics.Serve(l) }

// Ready has health checks say that the member serves clients.
func (s *Server) Ready() { s.ready.Store(true) }

// End has websockets say their last words. It is the first part of Close.
func (s *Server) End() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.beginShutdown()
}

// Close lets requests under way finish until ctx is done, and cuts off the rest. The services must be there still: the gateway's requests need them.
func (s *Server) Close(ctx context.Context) {
	if s.main.Shutdown(ctx) != nil {
		_ = s.main.Close()
	}
	if s.metrics.Shutdown(ctx) != nil {
		_ = s.metrics.Close()
	}
	// Sockets say their last words first: what they answer comes through the gateway's connection.
	defer context.AfterFunc(ctx, s.closeGRPC)()
	s.sockets.Wait()
	s.closeGRPC()
}

func (s *Server) closeGRPC() { _ = s.grpc.Close() }
