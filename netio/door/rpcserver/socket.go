package rpcserver

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/detcd/detcd/netio/door/listen"
)

// lingerTimeout is how long the other side may take to close a connection that has ended here. If the
// socket were closed while that side still sends, the last answers could be lost.
const lingerTimeout = time.Second

// socket reads without holding memory while nothing comes, and writes without waiting, where the
// system allows it. Elsewhere it waits in both, so that drain has a goroutine then. With TLS it waits
// in reading.
type socket struct {
	net.Conn
	raw        syscall.RawConn // nil: see above
	eager      *listen.Eager   // with TLS; nil: writes wait
	halfCloser halfCloser      // nil: the connection can only be closed as a whole
	fd         rawSocket
	unwritten  []byte // what the system did not take
	// Where memory is held while nothing comes, it is little: first. Only while much comes it is more.
	smallBuf []byte
	busy     atomic.Bool
	// interrupted: the read deadline is there to have a reader that is busy take little instead.
	interrupted, writeClosed atomic.Bool
}

// halfCloser is what TCP, Unix sockets and TLS can do: end their output alone.
type halfCloser interface{ CloseWrite() error }

// smallReadSize is enough for small requests.
const smallReadSize = 1 << 10

func newSocket(c net.Conn) *socket {
	s := &socket{Conn: c}
	if tlsConn := listen.TLS(c); tlsConn != nil {
		s.halfCloser = tlsConn
		if s.eager = listen.EagerBelow(c); s.eager != nil {
			s.eager.Begin()
		}
	}
	if early, inner := listen.Bare(c); inner != nil && canPoll {
		s.halfCloser, _ = inner.(halfCloser)
		if raw, err := inner.SyscallConn(); err == nil {
			s.raw, s.fd.early = raw, early
			s.fd.init()
		}
	}
	return s
}

// read waits until something has come. The intake is the caller's from then on; without one the
// connection is over.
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

// interruptIdleRead is called when nothing has come for a while.
func (s *socket) interruptIdleRead() {
	if s.raw == nil && s.busy.Load() && !s.interrupted.Swap(true) {
		_ = s.SetReadDeadline(time.Now())
	}
}

// clearInterrupt says whether reading has failed for settle alone.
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

// write sends b, or keeps it for drain where that would wait: then it is not done.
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

// drain sends what write has left.
func (s *socket) drain() error {
	if s.eager != nil {
		return s.eager.Drain()
	}
	_, err := s.Conn.Write(s.unwritten)
	s.unwritten = nil
	return err
}

// closeWrite tells the other side that nothing more will come.
func (s *socket) closeWrite() {
	if s.halfCloser == nil || s.halfCloser.CloseWrite() != nil {
		_ = s.Close()
		return
	}
	s.writeClosed.Store(true)
	s.linger()
}

func (s *socket) linger() { _ = s.SetReadDeadline(time.Now().Add(lingerTimeout)) }
