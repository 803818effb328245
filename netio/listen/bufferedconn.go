package listen

import (
	"net"
	"sync"
	"syscall"
)

// BufferedConn is a non-blocking write buffer between TLS and its socket. TLS cannot report partial
// writes, so its callers would block on slow clients. After Begin, Write does not block: it buffers
// the bytes that the kernel does not accept, until Drain sends them.
type BufferedConn struct {
	net.Conn
	raw   syscall.RawConn
	write func(fd uintptr) bool // tries to write data, and sets n and err

	mu          sync.Mutex
	nonblocking bool
	draining    bool
	pending     []byte
	data        []byte
	n           int
	err         error
}

// newBufferedConn wraps a plaintext connection in a BufferedConn, if it supports non-blocking
// writes.
func newBufferedConn(c net.Conn) net.Conn {
	raw := rawConnOf(c)
	if raw == nil || !canTryWrite {
		return c
	}
	e := &BufferedConn{Conn: c, raw: raw}
	e.write = func(fd uintptr) bool {
		e.n, e.err = tryWrite(int(fd), e.data)
		return true
	}
	return e
}

// BufferedConnOf returns the BufferedConn under a connection's TLS, or nil.
func BufferedConnOf(c net.Conn) *BufferedConn {
	if tlsConn := TLS(c); tlsConn != nil {
		e, _ := tlsConn.NetConn().(*BufferedConn)
		return e
	}
	return nil
}

// rawConnOf returns the socket under a plaintext connection, or nil.
func rawConnOf(c net.Conn) syscall.RawConn {
	for {
		wrapper, ok := c.(connWrapper)
		if !ok {
			break
		}
		c = wrapper.unwrap()
	}
	socket, ok := c.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil
	}
	return raw
}

func (e *BufferedConn) unwrap() net.Conn { return e.Conn }

// Begin makes writes non-blocking.
func (e *BufferedConn) Begin() {
	e.mu.Lock()
	e.nonblocking = true
	e.mu.Unlock()
}

// Write implements net.Conn.
func (e *BufferedConn) Write(b []byte) (int, error) {
	e.mu.Lock()
	if !e.nonblocking {
		e.mu.Unlock()
		return e.Conn.Write(b)
	}
	defer e.mu.Unlock()
	if e.draining || len(e.pending) > 0 {
		e.pending = append(e.pending, b...)
		return len(b), nil
	}
	e.data = b
	e.n = 0
	e.err = nil
	err := e.raw.Write(e.write)
	e.data = nil
	if err == nil {
		err = e.err
	}
	if err != nil {
		return e.n, err
	}
	e.pending = append(e.pending, b[e.n:]...)
	return len(b), nil
}

// Drained reports whether the kernel has accepted all written bytes.
func (e *BufferedConn) Drained() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.pending) == 0 && !e.draining
}

// Drain blocks until the kernel has accepted all written bytes.
func (e *BufferedConn) Drain() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.draining = true
	defer func() { e.draining = false }()
	for len(e.pending) > 0 {
		pending := e.pending
		e.pending = nil
		e.mu.Unlock()
		_, err := e.Conn.Write(pending)
		e.mu.Lock()
		if err != nil {
			return err
		}
	}
	return nil
}
