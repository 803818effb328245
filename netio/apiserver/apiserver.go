// Package apiserver is the client API server. It runs package frontend on real sockets, and adds
// metrics, traces and the slow request log. A Server starts and stops gRPC, HTTP (package web) and
// the listeners (package listen) together. Package call defines the semantics of each call.
//
// Requests arrive on HTTP/2 connections, or from the gateway (InProcess). One goroutine reads each
// connection, and any goroutine with output writes it. The listener provides TLS, and net/http
// serves HTTP/1. API calls need no goroutine. Other services, such as reflection, have grpc-go
// handlers, each in a goroutine.
//
// The servers are safe for concurrent use, but RegisterService must precede Serve.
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
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/tls"
)

// Backend is the member that a Server serves.
type Backend interface {
	ServicesBackend
	web.HealthSource
}

// Config configures a Server. Registry defaults to a new registry, and Logger to a no-op logger.
type Config struct {
	ServicesConfig
	// HealthTimeout bounds the read of /health. The default is 7 s, as in etcd.
	HealthTimeout time.Duration
	// Starting, if not nil, describes the member's startup phase, and returns "" once it has
	// started. Until then, only Metrics listeners may be served.
	Starting func() string
	// Stuck returns an error while the event loop has stopped ticking. It may be nil.
	Stuck func() error
	// Vars, if not nil, returns JSON values by name, which /debug/vars adds to those of expvar.
	Vars func(context.Context) map[string]string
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
	log      *zap.Logger
	services *Services
	web      *web.Server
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
	d := &Server{log: c.Logger, rejections: tls.NewRejections(logging.NewPort(c.Logger), "client")}
	d.splitters = map[*listen.Splitter]Traffic{}
	d.starting, d.markStarted = context.WithCancel(context.Background())
	c.ConnContext = web.WithConn
	d.services = NewServices(c.ServicesConfig, b)
	var err error
	d.web, err = web.New(web.Config{
		Member: c.Member, FilesMissing: c.FilesMissing, Stuck: c.Stuck, Vars: c.Vars, Registry: c.Registry,
		MessageBytes: MessageBytes(c.Limits), Exemplars: c.Tracer != nil,
		HealthTimeout: c.HealthTimeout, Starting: c.Starting, Budget: d.services.Budget(),
	}, b, d.services.InProcess())
	if err != nil {
		return nil, err
	}
	return d, nil
}

// Serve serves l in the background, until Close. With credentials it requires TLS, unless plain
// also allows plaintext.
func (d *Server) Serve(l net.Listener, credentials *tls.Credentials, plain bool, traffic Traffic) {
	s := listen.NewSplitter(l, credentials, plain, d.logRejection)
	if d.holdClients.Load() && !listen.InProcess(l.Addr()) {
		s.Hold(d.starting, isDiagnostic)
	}
	d.mu.Lock()
	d.splitters[s] = traffic
	d.mu.Unlock()
	scope := Scope{GRPC: traffic == All || traffic == GRPC}
	switch traffic {
	case All, HTTP:
		scope.Plain = d.web.Main()
		d.serving.Go(func() { _ = d.web.Serve(s.HTTP1) })
	case Metrics:
		scope.Plain = d.web.Metrics()
		d.serving.Go(func() { _ = d.web.ServeMetrics(s.HTTP1) })
	case GRPC:
		s.HTTP1.Close()
	}
	d.serving.Go(func() { _ = d.services.Serve(s.HTTP2, scope) })
	d.serving.Go(func() {
		if err := s.Serve(); err != nil && err != net.ErrClosed {
			d.log.Warn("stopped accepting clients", zap.String("address", l.Addr().String()), zap.Error(err))
		}
	})
}

// logRejection logs a connection that failed before its protocol was known.
func (d *Server) logRejection(r listen.Rejection) {
	if r.TLS != nil {
		d.rejections.Log(r.TLS, r.Err)
		return
	}
	d.log.Debug("rejected connection on client endpoint", zap.String("remote-addr", r.Conn.RemoteAddr().String()), zap.String("server-name", ""), zap.Error(r.Err))
}

// SetNotServing makes gRPC health checks report that the member no longer serves clients.
func (d *Server) SetNotServing() { d.services.SetNotServing() }

// Ready makes health checks report that the member serves clients, and releases held connections.
func (d *Server) Ready() {
	d.web.Ready()
	d.services.Ready()
	d.markStarted()
}
