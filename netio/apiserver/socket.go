package apiserver

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/detcd/detcd/netio/listen"
)

// lingerTimeout is how long the client may take to close a half-closed connection. Closing the
// socket while the client still sends could lose the last responses.
const lingerTimeout = time.Second

// socket holds no read buffer while idle, and writes without blocking, where the OS allows it.
// Elsewhere a read blocks with a buffer, and all writes are left to drain. With TLS, a read always
// blocks with a buffer, but writes need not block.
type socket struct {
	net.Conn
	raw        syscall.RawConn      // nil with TLS, or if unsupported
	bare       syscall.Conn         // the socket below all wrappers and TLS, or nil
	eager      *listen.BufferedConn // with TLS; if nil, writes block
	halfCloser halfCloser           // nil if half-close is unsupported
	fd         rawSocket
	unwritten  []byte // bytes that the kernel did not accept
	// A blocking read uses smallBuf, and a full readBuffer only while busy is set.
	smallBuf []byte
	busy     atomic.Bool
	// interrupted is set if the read deadline only serves to switch an idle reader to smallBuf.
	interrupted, writeClosed atomic.Bool
}

// halfCloser is implemented by TCP, Unix and TLS connections.
type halfCloser interface{ CloseWrite() error }

// smallReadSize is enough for small requests.
const smallReadSize = 1 << 10

func newSocket(c net.Conn) *socket {
	s := &socket{Conn: c}
	if tlsConn := listen.TLS(c); tlsConn != nil {
		s.halfCloser = tlsConn
		_, s.bare = listen.RawSocket(tlsConn.NetConn()) // the handshake has consumed the prefix
		s.eager = listen.BufferedConnOf(c)
		if s.eager != nil {
			s.eager.Begin()
		}
	}
	if prefix, inner := listen.RawSocket(c); inner != nil && canPoll {
		s.bare = inner
		s.halfCloser, _ = inner.(halfCloser)
		if raw, err := inner.SyscallConn(); err == nil {
			s.raw = raw
			s.fd.prefix = prefix
			s.fd.init()
		}
	}
	return s
}

// read blocks until data arrives. The caller then owns the buffer. A nil buffer means that the
// connection has ended.
func (s *socket) read() (rb *readBuffer, n int, err error) {
	if s.raw != nil {
		return s.fd.readFrom(s.raw)
	}
	for {
		if s.busy.Load() {
			rb = readBuffers.get()
			if n, err = s.Conn.Read(rb.buf[:]); n == 0 {
				readBuffers.put(rb)
				rb = nil
			}
		} else {
			if s.smallBuf == nil {
				s.smallBuf = make([]byte, smallReadSize)
			}
			if n, err = s.Conn.Read(s.smallBuf); n > 0 {
				rb = readBuffers.get()
				copy(rb.buf[:], s.smallBuf[:n])
			}
		}
		s.busy.Store(n >= smallReadSize)
		if n > 0 {
			return rb, n, err
		}
		if err != nil && !s.clearInterrupt(err) {
			return nil, 0, err
		}
	}
}

// interruptIdleRead makes the reader of an idle connection release its large buffer.
func (s *socket) interruptIdleRead() {
	if s.raw == nil && s.busy.Load() && !s.interrupted.Swap(true) {
		_ = s.SetReadDeadline(time.Now())
	}
}

// clearInterrupt reports whether interruptIdleRead caused err, and if so restores the deadline.
func (s *socket) clearInterrupt(err error) bool {
	if !errors.Is(err, os.ErrDeadlineExceeded) || !s.interrupted.Swap(false) {
		return false
	}
	_ = s.SetReadDeadline(time.Time{})
	if s.writeClosed.Load() {
		s.linger()
	}
	return true
}

// write sends b without blocking. If done is false, drain must send the rest.
func (s *socket) write(b []byte) (done bool, err error) {
	if s.eager != nil {
		_, err := s.Conn.Write(b)
		return s.eager.Drained(), err
	}
	if s.raw == nil {
		s.unwritten = b
		return false, nil
	}
	n, err := s.fd.writeTo(s.raw, b)
	s.unwritten = b[n:]
	return len(s.unwritten) == 0, err
}

// drain blocks until the rest of the last write is sent.
func (s *socket) drain() error {
	if s.eager != nil {
		return s.eager.Drain()
	}
	_, err := s.Conn.Write(s.unwritten)
	s.unwritten = nil
	return err
}

// closeWrite half-closes the socket, or closes it if that fails.
func (s *socket) closeWrite() {
	if s.halfCloser == nil || s.halfCloser.CloseWrite() != nil {
		_ = s.Close()
		return
	}
	s.writeClosed.Store(true)
	s.linger()
}

func (s *socket) linger() { _ = s.SetReadDeadline(time.Now().Add(lingerTimeout)) }
