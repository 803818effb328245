package transport

import (
	"net"
	"sync"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/netio/tls"
)

// tlsRecordBytes is the maximum payload of a TLS record.
const tlsRecordBytes = 16 << 10

// corkedConn lies between TLS and its socket. TLS writes each record by itself, so a batch of
// frames would take up to twelve system calls, and as many wakeups of the receiver.
type corkedConn struct {
	net.Conn

	mu     sync.Mutex
	corked bool
	// held collects the writes while corked is set. It is reused.
	held []byte
}

// writeBatch writes b to conn with one system call, if the socket's buffer has space. Only one
// goroutine may call it at a time.
func writeBatch(conn net.Conn, b []byte) (int, error) {
	tlsConn, ok := conn.(*tls.Conn)
	if !ok || len(b) <= tlsRecordBytes {
		return conn.Write(b)
	}
	socket, ok := tlsConn.NetConn().(*corkedConn)
	if !ok {
		return conn.Write(b)
	}
	socket.cork()
	n, err := tlsConn.Write(b)
	if err != nil {
		return n, err
	}
	return n, socket.uncork()
}

// Write implements net.Conn. TLS serializes its calls.
func (c *corkedConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	if !c.corked {
		c.mu.Unlock()
		return c.Conn.Write(b)
	}
	defer c.mu.Unlock()
	c.held = append(c.held, b...)
	return len(b), nil
}

func (c *corkedConn) cork() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.corked = true
}

// uncork sends the held writes. It does not block with the lock held: closing a TLS connection
// writes an alert, and must not wait for a stalled peer. Such a write joins the held ones.
func (c *corkedConn) uncork() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for sent := 0; sent < len(c.held); {
		unsent := c.held[sent:]
		sent = len(c.held)
		c.mu.Unlock()
		_, err := c.Conn.Write(unsent)
		c.mu.Lock()
		if err != nil {
			return err
		}
	}
	c.held = mark.Recycle(c.held)
	c.corked = false
	return nil
}

// corkingListener is a listener for TLS, whose connections are corkedConns.
type corkingListener struct{ net.Listener }

func (l corkingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &corkedConn{Conn: conn}, nil
}
