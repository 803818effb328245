package listen

import (
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// Limit bounds how many connections of some listeners are open at a time. Each takes a descriptor of the process, which has others to open
// files with.
type Limit struct {
	maxConns  int64
	onRefused func(net.Conn)
	open      atomic.Int64

	mu sync.Mutex
	// conns are those that are open.
	conns map[*limitedConn]struct{}
}

// NewLimit allows most connections. refused is told of each beyond them, which is closed: its client can try another member at once, where
// it would wait in vain for an answer of this one.
func NewLimit(maxConns int, onRefused func(net.Conn)) *Limit {
	return &Limit{maxConns: int64(maxConns), onRefused: onRefused, conns: make(map[*limitedConn]struct{})}
}

// Open is how many connections are open now.
func (l *Limit) Open() int64 { return l.open.Load() }

// CloseAll closes all connections that are open now. New ones are welcome.
func (l *Limit) CloseAll() {
	l.mu.Lock()
	conns := slices.Collect(maps.Keys(l.conns))
	l.mu.Unlock()
	for _, c := range conns {
		_ = c.Close()
	}
}

// track takes in a connection that has a place.
func (l *Limit) track(c net.Conn) net.Conn {
	limited := &limitedConn{Conn: c, limit: l}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns[limited] = struct{}{}
	return limited
}

// untrack gives the place of a connection back.
func (l *Limit) untrack(c *limitedConn) {
	l.open.Add(-1)
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, c)
}

// Listener is l within the limit.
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

// limitedConn gives its place back when it is closed.
type limitedConn struct {
	net.Conn
	limit *Limit
	once  sync.Once
}

// unwrap implements layer.
func (c *limitedConn) unwrap() net.Conn { return c.Conn }

// Close implements net.Conn.
func (c *limitedConn) Close() error {
	err := c.Conn.Close()
	c.once.Do(func() { c.limit.untrack(c) })
	return err
}
