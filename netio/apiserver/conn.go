package apiserver

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/http2"
	"github.com/detcd/detcd/node/port"
)

// idleTimeout is how long an idle connection keeps its buffers.
const idleTimeout = 3 * time.Second

// peerInfo describes the client of a connection.
type peerInfo struct {
	// Addr is the remote address, and Host is listen.ClientKey(Addr).
	Addr net.Addr
	Host string
	// TLS is the result of the handshake, or nil for plaintext.
	TLS *credentials.TLSInfo
}

// conn is the frontend.Transport of one socket.
type conn struct {
	server *connServer
	socket *socket
	peer   peerInfo
	scope  listenerScope
	// ctx is the parent of all request contexts. It ends with the connection.
	ctx    context.Context
	cancel context.CancelFunc

	tasks taskQueue
	// uploadProgress backs requestBody.UploadProgress.
	uploadProgress atomic.Int64

	mu    sync.Mutex
	front *frontend.Conn
	// writing is set while a goroutine is in writeLoop, and will see new output.
	writing    bool
	starting   bool      // the calls of a read are being started
	broken     bool      // nothing more can be written
	inWrite    int       // size of the output buffer that is being written
	nextOutput []byte    // the next output buffer
	drained    sync.Cond // signaled when the output shrinks, or broken is set

	timer    *time.Timer
	wakeAt   port.Instant // when timer fires
	lastRead port.Instant
}

func newConn(s *connServer, inner net.Conn, scope listenerScope) *conn {
	c := &conn{server: s, scope: scope, socket: newSocket(inner), peer: peerInfo{Addr: inner.RemoteAddr(), Host: listen.ClientKey(inner.RemoteAddr())}}
	if tlsConn := listen.TLS(inner); tlsConn != nil {
		c.peer.TLS = &credentials.TLSInfo{State: tlsConn.ConnectionState(),
			CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}}
	}
	p := &peer.Peer{Addr: c.peer.Addr, LocalAddr: inner.LocalAddr()}
	if c.peer.TLS != nil {
		p.AuthInfo = *c.peer.TLS
	}
	c.ctx, c.cancel = context.WithCancel(peer.NewContext(context.Background(), p))
	c.drained.L = &c.mu
	config := frontend.Config{Config: s.config.HTTP2, MaxMessage: s.config.MaxMessage,
		Budget: s.config.Budget, Client: c.peer.Host}
	if scope.Plain != nil {
		config.HTTP = c.handleHTTP
	}
	config.Grower = c
	if c.peer.TLS != nil {
		config.MinPingInterval = 0 // with TLS, etcd serves gRPC by net/http, which has no rule for pings
	}
	if scope.GRPC {
		config.Find = s.find
	}
	c.front = frontend.NewConn(c, config)
	return c
}

// readLoop serves the connection until it ends.
func (c *conn) readLoop() {
	defer c.cleanup()
	c.write() // SETTINGS
	for {
		rb, n, err := c.socket.read()
		if rb == nil {
			return
		}
		c.receive(rb, rb.buf[:n])
		readBuffers.put(rb)
		if err != nil {
			return
		}
	}
}

// cleanup closes the connection, and waits for its calls.
func (c *conn) cleanup() {
	_ = c.socket.Close()
	c.mu.Lock()
	c.broken = true
	c.cancel()
	c.front.Close()
	c.drained.Broadcast()
	if c.timer != nil {
		c.timer.Stop()
	}
	for c.front.Streams() > 0 {
		c.drained.Wait()
	}
	c.mu.Unlock()
	c.server.remove(c)
}

// receive handles the bytes of one read.
func (c *conn) receive(rb *readBuffer, b []byte) {
	c.tasks.markScheduled()
	c.mu.Lock()
	c.lastRead = c.Now()
	c.advance(c.lastRead, b, rb)
	mark.Recycle(b)
	c.starting = true
	c.armTimer()
	c.mu.Unlock()
	c.startCalls(rb.batch.Streams)
	c.runTasks() // must not block on a write: a lease keep-alive may be next
	c.mu.Lock()
	defer c.mu.Unlock()
	c.starting = false
	for c.front.Full() && !c.broken {
		c.drained.Wait() // backpressure for a client that reads no responses
	}
}

// advance passes bytes and time to the frontend, under the lock.
func (c *conn) advance(now port.Instant, b []byte, rb *readBuffer) {
	c.front.Receive(now, b, &rb.batch)
	if c.front.Err() != nil {
		c.cancel()
	}
}

// startCalls starts the calls of one read together, so that they share a turn of the member.
func (c *conn) startCalls(streams []*frontend.Stream) {
	api := streams[:0]
	for _, s := range streams {
		if m := s.Method(); m.IsAPI() {
			api = append(api, s)
		} else {
			c.startHandler(s, c.server.methods[m.Path])
		}
	}
	if len(api) > 0 {
		c.server.config.Start(api, &c.peer)
	}
}

// handleHTTP implements frontend.Config.HTTP.
func (c *conn) handleHTTP(e *frontend.Event) {
	if e.Kind == frontend.Plain {
		c.newExchange(e.Request, e.End).start()
	} else {
		e.Request.Owner.(*httpExchange).handleEvent(e)
	}
}

// Schedule implements frontend.Transport, like the methods below.
func (c *conn) Schedule(t frontend.Task, urgent bool) {
	prio := lowPriority
	if urgent {
		prio = highPriority
	}
	if c.tasks.add(t, prio) {
		c.server.writers.add(c, prio)
	}
}

func (c *conn) Lock()             { c.mu.Lock() }
func (c *conn) Unlock()           { c.mu.Unlock() }
func (c *conn) Now() port.Instant { return c.server.now() }
func (c *conn) Flush()            { c.flush(false) }

// armTimer sets the timer to the connection's next deadline.
func (c *conn) armTimer() {
	deadline := min(c.front.Wake(), c.lastRead.Add(idleTimeout))
	switch {
	case c.timer == nil:
		c.timer = time.AfterFunc(time.Duration(deadline-c.server.now()), c.handleTimer)
	case deadline < c.wakeAt || c.wakeAt == 0:
		c.timer.Reset(time.Duration(deadline - c.server.now()))
	default:
		return // it fires earlier, and is rearmed then
	}
	c.wakeAt = deadline
}

// handleTimer handles deadlines and pings, and frees an idle connection's buffers.
func (c *conn) handleTimer() {
	rb := readBuffers.get()
	defer readBuffers.put(rb)
	c.mu.Lock()
	now := c.server.now()
	c.advance(now, nil, rb)
	idle := c.lastRead.Add(idleTimeout) <= now
	if idle {
		c.socket.interruptIdleRead()
	}
	if idle && c.front.Pending() == 0 && !c.writing {
		c.front.Trim()
		c.nextOutput = nil
	}
	if c.front.Err() == nil && !c.broken {
		deadline := c.front.Wake()
		if !idle {
			deadline = min(deadline, c.lastRead.Add(idleTimeout))
		}
		c.wakeAt = deadline
		c.timer.Reset(max(time.Duration(deadline-now), time.Millisecond))
	}
	// A client that does not read cannot receive the GOAWAY.
	stuck := c.writing && c.front.Err() != nil && c.front.Err() != http2.ErrShutdown
	c.mu.Unlock()
	if stuck {
		_ = c.socket.Close()
	}
	c.write()
}

func (c *conn) shutdown() {
	c.mu.Lock()
	c.front.Shutdown(c.server.now())
	c.armTimer()
	c.mu.Unlock()
	c.write()
}
