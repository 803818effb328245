package transport

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/node/links"
	"github.com/detcd/detcd/node/port"
)

// pendingConns holds the connections of those who have dialled, and have not said yet who they are. Package
// links decides who may stay.
type pendingConns struct {
	now     func() port.Instant
	onEvict func(*pendingConn) // is told of each one who had to make way

	mu    sync.Mutex
	lobby links.Lobby[net.Conn]
}

type pendingConn = links.Newcomer[net.Conn]

// enter lets conn in. While nobody has been there for long enough to make way, it waits. Nil: ctx has
// ended.
func (l *pendingConns) enter(ctx context.Context, conn net.Conn) *pendingConn {
	n := &pendingConn{Conn: conn, Host: logging.HostOf(conn.RemoteAddr())}
	for {
		l.mu.Lock()
		victim, wait := l.lobby.Enter(l.now(), n)
		l.mu.Unlock()
		if wait == 0 {
			if victim != nil {
				_ = rawConn(victim.Conn).Close()
				l.onEvict(victim)
			}
			return n
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return nil
		}
	}
}

// markTLSStarted notes that a newcomer has begun its handshake.
func (l *pendingConns) markTLSStarted(n *pendingConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n.Handshaking = true
}

// leave ends a stay. thrown says that it had ended already, as the newcomer had to make way.
func (l *pendingConns) leave(n *pendingConn) (evicted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lobby.Leave(n)
}

// rawConn is conn without its TLS. Closing a TLS connection first says goodbye, and may wait for a side that is silent.
func rawConn(conn net.Conn) net.Conn {
	if tlsConn, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return tlsConn.NetConn()
	}
	return conn
}
