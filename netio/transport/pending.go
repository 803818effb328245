package transport

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/links"
)

// pendingConns holds the inbound connections in one handshake stage. It wraps a
// links.PendingHandshakes, which decides on evictions, for concurrent use.
type pendingConns struct {
	now     func() port.Instant
	onEvict func(*pendingConn)

	mu      sync.Mutex
	pending links.PendingHandshakes[net.Conn]
}

type pendingConn = links.PendingConn[net.Conn]

// enter adds conn, waiting until a slot is free or a connection can be evicted. It returns nil if
// ctx ends first.
func (c *pendingConns) enter(ctx context.Context, conn net.Conn) *pendingConn {
	pc := &pendingConn{Conn: conn, Host: logging.HostOf(conn.RemoteAddr())}
	for {
		c.mu.Lock()
		victim, wait := c.pending.Enter(c.now(), pc)
		c.mu.Unlock()
		if wait == 0 {
			if victim != nil {
				_ = rawConn(victim.Conn).Close()
				c.onEvict(victim)
			}
			return pc
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return nil
		}
	}
}

// markTLSStarted records that n has begun its TLS handshake.
func (c *pendingConns) markTLSStarted(pc *pendingConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	pc.Handshaking = true
}

// leave removes n, and reports whether it had been evicted.
func (c *pendingConns) leave(pc *pendingConn) (evicted bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pending.Leave(pc)
}

// rawConn returns the socket under a TLS connection. Closing the TLS connection itself sends an
// alert, and may block on a silent peer.
func rawConn(conn net.Conn) net.Conn {
	if tlsConn, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return tlsConn.NetConn()
	}
	return conn
}
