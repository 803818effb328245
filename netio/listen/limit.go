package listen

import (
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// Limit caps the open connections of a set of listeners, so that the process keeps file descriptors
// for its files.
type Limit struct {
	maxConns  int64
	onRefused func(net.Conn)
	open      atomic.Int64

	mu    sync.Mutex
	conns map[*limitedConn]struct{}
}

// NewLimit allows maxConns connections. Further ones are closed and passed to onRefused, so their
// clients can try another member at once.
func NewLimit(maxConns int, onRefused func(net.Conn)) *Limit {
	return &Limit{maxConns: int64(maxConns), onRefused: onRefused, conns: make(map[*limitedConn]struct{})}
}

// Open returns the number of open connections.
func (l *Limit) Open() int64 { return l.open.Load() }

// CloseAll closes all open connections. New ones are still accepted.
func (l *Limit) CloseAll() {
	l.mu.Lock()
	conns := slices.Collect(maps.Keys(l.conns))
	l.mu.Unlock()
	for _, c := range conns {
		_ = c.Close()
	}
}

// track registers a connection that Accept has counted.
func (l *Limit) track(c net.Conn) net.Conn {
	limited := &limitedConn{Conn: c, limit: l}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns[limited] = struct{}{}
	return limited
}

// untrack releases a connection's slot.
func (l *Limit) untrack(c *limitedConn) {
	l.open.Add(-1)
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, c)
}

// Listener applies the limit to inner.
func (l *Limit) Listener(inner net.Listener) net.Listener { return &limitedListener{inner, l} }

type limitedListener struct {
	net.Listener
	limit *Limit
}

// Accept implements net.Listener.
func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if l.limit.open.Add(1) <= l.limit.maxConns {
			return l.limit.track(c), nil
		}
		l.limit.open.Add(-1)
		_ = c.Close()
		l.limit.onRefused(c)
	}
}

// limitedConn releases its slot when it is closed.
type limitedConn struct {
	net.Conn
	limit *Limit
	once  sync.Once
}

// unwrap implements connWrapper.
func (c *limitedConn) unwrap() net.Conn { return c.Conn }

// Close implements net.Conn.
func (c *limitedConn) Close() error {
	err := c.Conn.Close()
	c.once.Do(func() { c.limit.untrack(c) })
	return err
}
