package listen

import (
	"net"
	"testing"
)

// late is a listener whose one connection is accepted while it is being closed.
type late struct {
	net.Listener
	conn   chan net.Conn
	closed chan struct{}
}

func (l *late) Addr() net.Addr { return &net.TCPAddr{} }
func (l *late) Close() error   { close(l.closed); return nil }

func (l *late) Accept() (net.Conn, error) {
	<-l.closed
	if c := <-l.conn; c != nil {
		return c, nil
	}
	return nil, net.ErrClosed
}

// untouched is a connection that must only be closed.
type untouched struct {
	net.Conn
	closed bool
}

func (c *untouched) Close() error { c.closed = true; return nil }

// A handshake that begins while Close waits for the others may make that wait panic.
func TestSplitter_BeginsNoHandshakeOnceItIsClosed(t *testing.T) {
	l, c := &late{conn: make(chan net.Conn, 1), closed: make(chan struct{})}, new(untouched)
	l.conn <- c
	close(l.conn)
	s := NewSplitter(l, nil, true, nil)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if err := s.Serve(); err != net.ErrClosed || !c.closed {
		t.Errorf("error %v; the connection is closed: %v", err, c.closed)
	}
}
