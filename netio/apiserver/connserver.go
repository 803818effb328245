package apiserver

import (
	"context"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"

	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/http2"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/port"
)

// connConfig configures a connServer.
type connConfig struct {
	// HTTP2 has the limits of a connection.
	HTTP2 http2.Config
	// MaxMessage limits a request message in bytes, before and after decompression.
	MaxMessage int
	// Budget is charged for requests that arrive in chunks, and for large output buffers. Nil means
	// no limit.
	Budget *serve.Budget
	// Codec encodes and decodes the messages of handlers.
	Codec encoding.CodecV2
	// Stream, if not nil, intercepts the handlers of streams.
	Stream grpc.StreamServerInterceptor
	// Lookup, if not nil, returns the API method of a path, or nil. Start starts the calls of such
	// methods from one read, and must not block.
	Lookup func(path string) *frontend.Method
	Start  func([]*frontend.Stream, *peerInfo)
	// Accepts, if not nil, decides whether a new connection to a gRPC listener is served.
	Accepts func(host string) bool
	// ConnContext, if not nil, modifies the context of listenerScope.Plain requests, as in
	// http.Server.
	ConnContext func(context.Context, net.Conn) context.Context
}

// connServer owns the HTTP/2 connections, and the goroutines that read and write them. It knows no
// member, so tests can compare it with grpc-go's server.
type connServer struct {
	config    connConfig
	services  map[string]*grpc.ServiceInfo
	methods   map[string]*method
	startTime time.Time
	writers   writerPool

	mu      sync.Mutex
	conns   map[*conn]struct{}
	closing bool // new connections are refused
	// running counts handlers, and connections until their calls have ended. A handler starts only
	// while its connection is counted, so nothing starts once Close has seen zero.
	running sync.WaitGroup
}

// method is a registered gRPC method.
type method struct {
	frontend.Method
	service any
	unary   grpc.MethodHandler // nil for a streaming method
	stream  *grpc.StreamDesc   // nil for a unary method
	info    *grpc.StreamServerInfo
}

// newConnServer returns a server without services.
func newConnServer(c connConfig) *connServer {
	s := &connServer{config: c, services: map[string]*grpc.ServiceInfo{},
		methods: map[string]*method{},
		conns:   map[*conn]struct{}{}, startTime: time.Now()}
	s.writers.init()
	return s
}

// RegisterService implements grpc.ServiceRegistrar.
func (s *connServer) RegisterService(d *grpc.ServiceDesc, service any) {
	info := &grpc.ServiceInfo{Metadata: d.Metadata}
	s.services[d.ServiceName] = info
	add := func(m *method, name string, clientStreams, serverStreams bool) {
		m.Path = "/" + d.ServiceName + "/" + name
		m.SingleRequest = !clientStreams
		m.service = service
		m.Unary = !clientStreams && !serverStreams
		m.info = &grpc.StreamServerInfo{FullMethod: m.Path, IsClientStream: clientStreams, IsServerStream: serverStreams}
		s.methods[m.Path] = m
		info.Methods = append(info.Methods, grpc.MethodInfo{Name: name, IsClientStream: clientStreams, IsServerStream: serverStreams})
	}
	for i := range d.Methods {
		add(&method{unary: d.Methods[i].Handler}, d.Methods[i].MethodName, false, false)
	}
	for i := range d.Streams {
		st := &d.Streams[i]
		add(&method{stream: st}, st.StreamName, st.ClientStreams, st.ServerStreams)
	}
}

// GetServiceInfo returns the registered services, like grpc.Server's method.
func (s *connServer) GetServiceInfo() map[string]grpc.ServiceInfo {
	all := make(map[string]grpc.ServiceInfo, len(s.services))
	for name, info := range s.services {
		all[name] = *info
	}
	return all
}

// find is frontend.Config.Find.
func (s *connServer) find(path string) (*frontend.Method, string) {
	if s.config.Lookup != nil {
		if m := s.config.Lookup(path); m != nil {
			return m, ""
		}
	}
	if m := s.methods[path]; m != nil {
		return &m.Method, ""
	}
	return nil, frontend.Unknown(path, func(service string) bool { return s.services[service] != nil })
}

func (s *connServer) now() port.Instant { return port.Instant(time.Since(s.startTime)) }

// listenerScope selects the requests that a listener serves.
type listenerScope struct {
	// GRPC enables the registered services.
	GRPC bool
	// Plain serves non-gRPC requests, or all requests if GRPC is false. If it is nil, they are
	// refused.
	Plain http.Handler
}

// Serve serves the HTTP/2 connections of l until Accept fails, and returns that error.
func (s *connServer) Serve(l net.Listener, scope listenerScope) error {
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		s.add(c, scope)
	}
}

// add starts serving a connection.
func (s *connServer) add(socket net.Conn, scope listenerScope) {
	c := newConn(s, socket, scope)
	if scope.GRPC && s.config.Accepts != nil && !s.config.Accepts(c.peer.Host) {
		c.cancel()
		go socket.Close() // with TLS, this writes
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing {
		_ = socket.Close()
		return
	}
	s.conns[c] = struct{}{}
	s.running.Go(c.readLoop)
}

func (s *connServer) remove(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
}

// SendGoAway starts a graceful shutdown. It sends GOAWAY on all connections, which end once their
// requests are complete. New connections are closed at once.
func (s *connServer) SendGoAway() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closing = true
	for c := range s.conns {
		go c.shutdown()
	}
}

// Shutdown calls SendGoAway, and waits until all connections have ended or ctx is done.
func (s *connServer) Shutdown(ctx context.Context) error {
	s.SendGoAway()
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

// Receiving reports whether a call may still start, after SendGoAway.
func (s *connServer) Receiving() bool {
	return len(s.selectConns(func(c *conn) bool { return c.front.Receiving() || c.starting })) > 0
}

// CloseIdle closes the connections that have no request and no output.
func (s *connServer) CloseIdle() {
	idle := func(c *conn) bool { return c.front.Open() == 0 && c.front.Pending() == 0 && !c.writing }
	for _, c := range s.selectConns(idle) {
		go c.socket.Close() // with TLS, this writes
	}
}

// selectConns returns the live connections that match. It calls match under their lock.
func (s *connServer) selectConns(match func(*conn) bool) []*conn {
	s.mu.Lock()
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	return slices.DeleteFunc(conns, func(c *conn) bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.broken || c.front.Err() != nil || !match(c)
	})
}

// Close closes all connections, and waits for their calls to end.
func (s *connServer) Close() {
	s.mu.Lock()
	s.closing = true
	for c := range s.conns {
		_ = c.socket.Close()
	}
	s.mu.Unlock()
	s.running.Wait()
	s.writers.close()
}
