// Package rpcserver serves gRPC, and other requests over HTTP/2, on sockets. It is the transport of
// package frontend: a goroutine reads each connection, and any goroutine with output writes it. TLS
// lies below it, and HTTP/1 is for net/http.
//
// The calls of the API need no goroutine, and go to Config.Start. Other services, such as
// reflection, have handlers as in the gRPC library, each with a goroutine.
//
// Concurrency: all methods of a Server may be called by any goroutine, but for those that say what is
// served. These come before Serve.
package rpcserver

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"

	"github.com/detcd/detcd/node/frontend"
	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/node/serve"
)

// Config is what a Server is told.
type Config struct {
	// HTTP2 has the limits of a connection.
	HTTP2 http2.Config
	// MaxMessage bounds a message of a client, in bytes, also once it is decompressed.
	MaxMessage int
	// Budget is charged for requests that come in pieces, and for large output buffers. Nil means no
	// bound.
	Budget *serve.Budget
	// MemoryLimit has no effect.
	//
	// Deprecated: Use Budget.
	MemoryLimit func() int64
	// Codec reads and writes the messages of handlers.
	Codec encoding.CodecV2
	// Unary and Stream are called around each handler. Nil: nothing is.
	Unary  grpc.UnaryServerInterceptor
	Stream grpc.StreamServerInterceptor
	// Start, unless nil, starts the calls of frontend.Methods that one read has brought.
	Start func([]*frontend.Stream, *Peer)
	// Begin begins calls of the methods that Divert has named. It must not block. Where a method takes
	// one message, that is valid until Begin returns, unless the call Compresses.
	Begin func([]*Call)
	// ConnContext changes the context of requests for Scope.Plain, as http.Server's does. It may be nil.
	ConnContext func(context.Context, net.Conn) context.Context
}

// Server serves connections.
type Server struct {
	config    Config
	services  map[string]*grpc.ServiceInfo
	methods   map[string]*method
	startTime time.Time
	writers   writerPool

	mu      sync.Mutex
	conns   map[*conn]struct{}
	closing bool // in good order: see Shutdown
	// running counts handlers, and connections until their calls are over. Invariant: a handler starts
	// only while its connection still counts. So nothing starts once Close has seen zero.
	running sync.WaitGroup
}

// method is how a method is served.
type method struct {
	rpc.Method
	service  any
	unary    grpc.MethodHandler // nil: it is a stream
	stream   *grpc.StreamDesc   // nil: it is none
	diverted any                // what Divert was given; nil: it is served by a handler
	info     *grpc.StreamServerInfo
}

// New returns a server that serves nothing yet.
func New(c Config) *Server {
	s := &Server{config: c, services: map[string]*grpc.ServiceInfo{}, methods: map[string]*method{},
		conns: map[*conn]struct{}{}, startTime: time.Now()}
	s.writers.init()
	return s
}

// RegisterService implements grpc.ServiceRegistrar.
func (s *Server) RegisterService(d *grpc.ServiceDesc, service any) {
	info := &grpc.ServiceInfo{Metadata: d.Metadata}
	s.services[d.ServiceName] = info
	add := func(m *method, name string, client, server bool) {
		m.Path, m.Single, m.Owner, m.service = "/"+d.ServiceName+"/"+name, !client, m, service
		m.Unary = !client && !server
		m.info = &grpc.StreamServerInfo{FullMethod: m.Path, IsClientStream: client, IsServerStream: server}
		s.methods[m.Path] = m
		info.Methods = append(info.Methods, grpc.MethodInfo{Name: name, IsClientStream: client, IsServerStream: server})
	}
	for i := range d.Methods {
		add(&method{unary: d.Methods[i].Handler}, d.Methods[i].MethodName, false, false)
	}
	for i := range d.Streams {
		st := &d.Streams[i]
		add(&method{stream: st}, st.StreamName, st.ClientStreams, st.ServerStreams)
	}
}

// Divert has Config.Begin begin the calls of a method that is registered, which then needs no handler.
// as is Call.Method.
func (s *Server) Divert(path string, tag any) { s.methods[path].diverted = tag }

// GetServiceInfo tells what is served, as the gRPC library's server does.
func (s *Server) GetServiceInfo() map[string]grpc.ServiceInfo {
	all := make(map[string]grpc.ServiceInfo, len(s.services))
	for name, info := range s.services {
		all[name] = *info
	}
	return all
}

// find is rpc.Config.Find.
func (s *Server) find(path string) (*rpc.Method, string) {
	if m := frontend.Lookup(path); m != nil && s.config.Start != nil {
		return &m.Method, ""
	}
	if m := s.methods[path]; m != nil {
		return &m.Method, ""
	}
	return nil, frontend.Unknown(path, func(service string) bool { return s.services[service] != nil })
}

func (s *Server) now() port.Instant { return port.Instant(time.Since(s.startTime)) }

// Scope is what a listener is open for.
type Scope struct {
	// GRPC: the services that are registered.
	GRPC bool
	// Plain serves requests that are no gRPC, or all if GRPC is off. Nil: they are refused.
	Plain http.Handler
}

// Serve serves the connections of l until it is closed, and returns why it ended. Each of them speaks
// HTTP/2.
func (s *Server) Serve(l net.Listener, scope Scope) error {
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		s.add(c, scope)
	}
}

// add begins to serve a connection.
func (s *Server) add(socket net.Conn, scope Scope) {
	c := newConn(s, socket, scope)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing {
		_ = socket.Close()
		return
	}
	s.conns[c] = struct{}{}
	s.running.Go(c.readLoop)
}

func (s *Server) remove(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
}

// Goodbye tells all clients to go elsewhere, and has their connections end once the requests on them
// are answered. New connections are closed at once.
func (s *Server) Goodbye() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closing = true
	for c := range s.conns {
		go c.shutdown()
	}
}

// Shutdown is Goodbye, and waits for the end of all connections, or of ctx.
func (s *Server) Shutdown(ctx context.Context) error {
	s.Goodbye()
	done := make(chan struct{})
	go func() {
		s.running.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close cuts off all connections, and waits until their calls are over.
func (s *Server) Close() {
	s.mu.Lock()
	s.closing = true
	for c := range s.conns {
		_ = c.socket.Close()
	}
	s.mu.Unlock()
	s.running.Wait()
	s.writers.close()
}
