package rpcserver

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/detcd/detcd/netio/door/listen"
	"github.com/detcd/detcd/netio/shares"
	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/node/serve"
)

// restAfter is how long a connection without requests keeps its memory.
const restAfter = 3 * time.Second

// Peer is who is on the other side of a connection.
type Peer struct {
	// Addr is where it comes from, and Host that as shares.Host has it.
	Addr net.Addr
	Host string
	// TLS is what its handshake has found; nil: it had none.
	TLS *credentials.TLSInfo
}

// conn is one connection.
type conn struct {
	server *Server
	socket *socket
	peer   Peer
	open   Scope
	// ctx is that of all requests. It ends with the connection.
	ctx context.Context
	end context.CancelFunc

	tasks tasks
	// resume wakes a reader that waits for memory.
	resume signal

	mu  sync.Mutex
	rpc *rpc.Conn
	// writing: a goroutine writes, and will see what is added.
	writing bool
	broken  bool      // nothing more can be written
	spare   []byte    // an empty buffer for what is to be written
	drained sync.Cond // the output has room, or the connection is broken
	// waiting are those who have more to send than there is room for.
	waiting map[http2.Stream]Waker
	// calls are the gRPC calls under way, in no order.
	calls []*Call
	// streams counts those of them that are not unary.
	streams  int
	arrivals arrivals
	// buffers is held while the output is larger than narrowOutput.
	buffers   serve.Reservation
	maxOutput int // of the connection's configuration
	timer     *time.Timer
	wakeAt    port.Instant // when timer goes off
	used      port.Instant // when something last came
}

func newConn(s *Server, inner net.Conn, open Scope) *conn {
	c := &conn{server: s, open: open, socket: newSocket(inner), peer: Peer{Addr: inner.RemoteAddr(), Host: shares.Host(inner.RemoteAddr())}}
	if secured := listen.TLS(inner); secured != nil {
		c.peer.TLS = &credentials.TLSInfo{State: secured.ConnectionState(),
			CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}}
	}
	p := &peer.Peer{Addr: c.peer.Addr, LocalAddr: inner.LocalAddr()}
	if c.peer.TLS != nil {
		p.AuthInfo = *c.peer.TLS
	}
	c.ctx, c.end = context.WithCancel(peer.NewContext(context.Background(), p))
	c.drained.L = &c.mu
	config := rpc.Config{Config: s.config.HTTP2, MaxMessage: s.config.MaxMessage, Plain: open.Plain != nil}
	config.Grower = c
	if s.budget != nil {
		c.arrivals.conn = c
		c.resume = make(signal, 1)
		config.Gatherer = &c.arrivals
	}
	if c.peer.TLS != nil {
		config.MinPing = 0 // with TLS, etcd serves gRPC by net/http, which has no rule for pings
	}
	if open.GRPC {
		config.Find = s.find
	}
	c.rpc = rpc.New(s.now(), config)
	c.maxOutput = c.rpc.MaxOutput()
	return c
}

// read serves the connection until it ends.
func (c *conn) read() {
	defer c.leave()
	c.write() // the settings
	for {
		i, n, err := c.socket.read()
		if i == nil {
			return
		}
		ended, waits := c.receive(i, i.buf[:n])
		intakes.put(i)
		if err != nil {
			return
		}
		if ended {
			c.mu.Lock()
			c.endAll()
			c.mu.Unlock()
		} else if waits {
			c.awaitMemory()
		}
	}
}

// leave gives back all that the connection had.
func (c *conn) leave() {
	_ = c.socket.Close()
	c.mu.Lock()
	c.broken = true
	c.endAll()
	c.drained.Broadcast()
	if c.timer != nil {
		c.timer.Stop()
	}
	for len(c.calls) > 0 {
		c.drained.Wait()
	}
	c.arrivals.close()
	c.buffers.Release()
	c.mu.Unlock()
	c.server.remove(c)
}

// endAll tells all requests that nobody waits for their answers. The connection is locked.
func (c *conn) endAll() {
	c.end()
	for _, call := range c.calls {
		if !call.gone.Swap(true) {
			call.Wake()
		}
	}
}

// receive deals with what has come. It returns whether the connection has ended, and whether a
// request waits for memory.
func (c *conn) receive(i *intake, b []byte) (ended, waits bool) {
	c.tasks.expect()
	c.mu.Lock()
	c.used = c.server.now()
	c.rpc.Receive(c.used, b, &i.in)
	for k := range i.in.Events {
		c.handle(&i.in.Events[k], i)
	}
	c.arrivals.refuseDue()
	c.wakeWaiting()
	c.arm()
	c.mu.Unlock()
	if len(i.calls) > 0 {
		c.server.config.Begin(i.calls)
	}
	c.attend() // the reader waits for no write: a renewal of a lease may be what comes next
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.rpc.Full() && !c.broken {
		c.arrivals.parkWaiting() // nobody would use their memory, or report that they stall
		c.drained.Wait()         // a client that does not read its answers can't ask for more
	}
	return c.rpc.Err() != nil, len(c.arrivals.waiting) > 0
}

// handle deals with an event, under the lock.
func (c *conn) handle(e *rpc.Event, i *intake) {
	r := e.Request
	switch e.Kind {
	case rpc.Call, rpc.Opened:
		switch call := c.admit(e); {
		case call == nil:
		case call.method.diverted != nil:
			i.calls = append(i.calls, call)
		default:
			c.startHandler(call)
		}
	case rpc.Plain:
		c.newExchange(r, e.End).start()
	case rpc.Gone:
		c.endAll()
	default:
		if r.Owner != nil {
			r.Owner.(owner).take(e)
		}
	}
}

// owner is who serves a request. take is called under the connection's lock.
type owner interface{ take(*rpc.Event) }

// arm sets the timer to when the connection must be looked at.
func (c *conn) arm() {
	at := min(c.rpc.Wake(), c.used.Add(restAfter))
	switch {
	case c.timer == nil:
		c.timer = time.AfterFunc(time.Duration(at-c.server.now()), c.tick)
	case at < c.wakeAt || c.wakeAt == 0:
		c.timer.Reset(time.Duration(at - c.server.now()))
	default:
		return // it goes off earlier, and is set anew then
	}
	c.wakeAt = at
}

// tick looks after deadlines, pings and memory.
func (c *conn) tick() {
	i := intakes.get()
	defer intakes.put(i)
	c.mu.Lock()
	now := c.server.now()
	c.rpc.Receive(now, nil, &i.in)
	for k := range i.in.Events {
		c.handle(&i.in.Events[k], i)
	}
	c.arrivals.refuseDue()
	c.wakeWaiting()
	rests := c.used.Add(restAfter) <= now
	if rests {
		c.socket.settle()
	}
	if rests && c.rpc.Pending() == 0 && !c.writing {
		c.rpc.Output(nil)
		c.spare, c.calls = nil, slices.Clone(c.calls)
	}
	if c.rpc.Err() == nil && !c.broken {
		at := c.rpc.Wake()
		if !rests {
			at = min(at, c.used.Add(restAfter))
		}
		c.wakeAt = at
		c.timer.Reset(max(time.Duration(at-now), time.Millisecond))
	}
	// The reason can't be told to a client that does not read.
	stuck := c.writing && c.rpc.Err() != nil && c.rpc.Err() != http2.ErrShutdown
	c.mu.Unlock()
	if stuck {
		_ = c.socket.Close()
	}
	c.write()
}

func (c *conn) shutdown() {
	c.mu.Lock()
	c.rpc.Shutdown(c.server.now())
	c.arm()
	c.mu.Unlock()
	c.write()
}
