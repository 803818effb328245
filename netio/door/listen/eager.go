package listen

import (
	"net"
	"sync"
	"syscall"
)

// Eager lies between TLS and its socket. TLS can't say how much of a write the system has taken, so
// whoever writes to it has to wait for slow clients. With an Eager below it, a write does not wait,
// once Begin was called: what the system does not take at once is kept, until Drain sends it.
type Eager struct {
	net.Conn
	raw   syscall.RawConn
	write func(fd uintptr) bool // tries to write data; n and err are what came of it

	mu          sync.Mutex
	nonblocking bool
	draining    bool
	pending     []byte
	data        []byte
	n           int
	err         error
}

// newEager puts an Eager on a connection without TLS, if writes to that can be tried.
func newEager(c net.Conn) net.Conn {
	raw := rawConnOf(c)
	if raw == nil || !canTryWrite {
		return c
	}
	e := &Eager{Conn: c, raw: raw}
	e.write = func(fd uintptr) bool {
		e.n, e.err = tryWrite(int(fd), e.data)
		return true
	}
	return e
}

// EagerBelow is the Eager below the TLS of a connection, nil if there is none.
func EagerBelow(c net.Conn) *Eager {
	if tlsConn := TLS(c); tlsConn != nil {
		e, _ := tlsConn.NetConn().(*Eager)
		return e
	}
	return nil
}

// rawConnOf is the socket below a connection without TLS; nil: there is none.
func rawConnOf(c net.Conn) syscall.RawConn {
	for {
		l, ok := c.(connWrapper)
		if !ok {
			break
		}
		c = l.unwrap()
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

func (e *Eager) unwrap() net.Conn { return e.Conn }

// Begin has writes wait no more.
func (e *Eager) Begin() {
	e.mu.Lock()
	e.nonblocking = true
	e.mu.Unlock()
}

// Write implements net.Conn.
func (e *Eager) Write(b []byte) (int, error) {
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
	e.data, e.n, e.err = b, 0, nil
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

// Drained says that the system has taken all that was written.
func (e *Eager) Drained() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.pending) == 0 && !e.draining
}

// Drain waits until the system has taken all that was written.
func (e *Eager) Drain() error {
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
