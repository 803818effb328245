// Package door is where clients come in: it joins the packages services (gRPC), web (HTTP) and listen (the sockets), and opens and closes them together. What a call
// means is node/call's.
//
// Concurrency: all methods of a Door may be called by any goroutine.
package door

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/door/listen"
	"github.com/detcd/detcd/netio/door/rpcserver"
	"github.com/detcd/detcd/netio/door/services"
	"github.com/detcd/detcd/netio/door/web"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/tls"
)

// Backend is the member behind the doors.
type Backend interface {
	services.Backend
	web.Checked
}

// Config is what the doors are told: what the services are, and what the pages need beside that.
// Without a Registry the doors make one, and without a Logger nobody takes their log lines.
type Config struct {
	services.Config
	// HealthTimeout bounds the read that /health makes (default 7 s, etcd's).
	HealthTimeout time.Duration
	// Starting says what the member does that is not there yet; empty: it is there. Nil: it is there from the beginning. Until then the doors may serve Metrics alone.
	Starting func() string
	// Stuck returns an error while the event loop has stopped ticking. It may be nil.
	Stuck func() error
}

// Traffic is what a listener is open for.
type Traffic uint8

// Kinds of traffic.
const (
	// All is gRPC and HTTP.
	All Traffic = iota
	// GRPC is gRPC alone.
	GRPC
	// HTTP is HTTP alone.
	HTTP
	// Metrics is /metrics and the health checks alone.
	Metrics
)

// Door serves clients of one member.
type Door struct {
	log      *zap.Logger
	services *services.Server
	web      *web.Server
	// rejections logs TLS handshakes that fail.
	rejections *tls.Rejections
	// holdClients is set by HoldClients. Ready cancels starting, which releases the clients.
	holdClients atomic.Bool
	starting    context.Context
	markStarted context.CancelFunc

	mu        sync.Mutex
	splitters []*listen.Splitter
	serving   sync.WaitGroup
}

// New makes doors that are closed: see Serve and Ready.
func New(c Config, b Backend) (*Door, error) {
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
	if c.Registry == nil {
		c.Registry = prometheus.NewRegistry()
	}
	if c.HealthTimeout == 0 {
		c.HealthTimeout = 7 * time.Second
	}
	d := &Door{log: c.Logger, rejections: tls.NewRejections(logging.NewPort(c.Logger), "client")}
	d.starting, d.markStarted = context.WithCancel(context.Background())
	c.ConnContext = web.WithConn
	d.services = services.New(c.Config, b)
	var err error
	d.web, err = web.New(web.Config{
		Member: c.Member, Astray: c.Astray, Stuck: c.Stuck, Registry: c.Registry,
		MessageBytes: services.MessageBytes(c.Limits), Exemplars: c.Tracer != nil,
		HealthTimeout: c.HealthTimeout, Starting: c.Starting, Budget: d.services.Budget(),
	}, b, d.services.Inside())
	if err != nil {
		return nil, err
	}
	return d, nil
}

// Serve answers what comes in on l, until Close. With credentials connections are secured; with plain and those, both kinds are welcome. It does not
// block.
func (d *Door) Serve(l net.Listener, credentials *tls.Credentials, plain bool, traffic Traffic) {
	s := listen.NewSplitter(l, credentials, plain, d.logRejection)
	if d.holdClients.Load() {
		s.Hold(d.starting, isDiagnostic)
	}
	d.mu.Lock()
	d.splitters = append(d.splitters, s)
	d.mu.Unlock()
	scope := rpcserver.Scope{GRPC: traffic == All || traffic == GRPC}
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

// logRejection logs a connection that did not get as far as a protocol.
func (d *Door) logRejection(r listen.Rejection) {
	if r.TLS != nil {
		d.rejections.Note(r.TLS, r.Err)
		return
	}
	d.log.Debug("rejected connection on client endpoint", zap.String("remote-addr", r.Conn.RemoteAddr().String()), zap.String("server-name", ""), zap.Error(r.Err))
}

// Unready is for a member that serves clients no more, and still says how it is.
func (d *Door) Unready() { d.services.Unready() }

// Ready has health checks say that the member serves clients.
func (d *Door) Ready() {
	d.web.Ready()
	d.services.Ready()
	d.markStarted()
}
