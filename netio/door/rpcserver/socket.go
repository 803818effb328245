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

// lingerFor is how long the other side may take to close a connection that has ended here. If the
// socket were closed while that side still sends, the last answers could be lost.
const lingerFor = time.Second

// socket reads without holding memory while nothing comes, and writes without waiting, where the
// system allows it. Elsewhere it waits in both, so that drain has a goroutine then. With TLS it waits
// in reading.
type socket struct {
	net.Conn
	raw   syscall.RawConn // nil: see above
	eager *listen.Eager   // with TLS; nil: writes wait
	half  halfCloser      // nil: the connection can only be closed as a whole
	fd    descriptor
	rest  []byte // what the system did not take
	// Where memory is held while nothing comes, it is little: first. Only while much comes it is more.
	first []byte
	busy  atomic.Bool
	// resting: the read deadline is there to have a reader that is busy take little instead.
	resting, ended atomic.Bool
}

// halfCloser is what TCP, Unix sockets and TLS can do: end their output alone.
type halfCloser interface{ CloseWrite() error }

// firstBytes is enough for small requests.
const firstBytes = 1 << 10

func newSocket(c net.Conn) *socket {
	s := &socket{Conn: c}
	if secured := listen.TLS(c); secured != nil {
		s.half = secured
		if s.eager = listen.EagerBelow(c); s.eager != nil {
			s.eager.Begin()
		}
	}
	if early, inner := listen.Bare(c); inner != nil && canPoll {
		s.half, _ = inner.(halfCloser)
		if raw, err := inner.SyscallConn(); err == nil {
			s.raw, s.fd.early = raw, early
			s.fd.init()
		}
	}
	return s
}

// read waits until something has come. The intake is the caller's from then on; without one the
// connection is over.
func (s *socket) read() (i *intake, n int, err error) {
	if s.raw != nil {
		return s.fd.readFrom(s.raw)
	}
	for {
		if s.busy.Load() {
			i = intakes.get()
			if n, err = s.Conn.Read(i.buf[:]); n == 0 {
				intakes.put(i)
				i = nil
			}
		} else {
			if s.first == nil {
				s.first = make([]byte, firstBytes)
			}
			if n, err = s.Conn.Read(s.first); n > 0 {
				i = intakes.get()
				copy(i.buf[:], s.first[:n])
			}
		}
		s.busy.Store(n >= firstBytes)
		if n > 0 {
			return i, n, err
		}
		if err != nil && !s.rested(err) {
			return nil, 0, err
		}
	}
}

// settle is called when nothing has come for a while.
func (s *socket) settle() {
	if s.raw == nil && s.busy.Load() && !s.resting.Swap(true) {
		_ = s.SetReadDeadline(time.Now())
	}
}

// rested says whether reading has failed for settle alone.
func (s *socket) rested(err error) bool {
	if !errors.Is(err, os.ErrDeadlineExceeded) || !s.resting.Swap(false) {
		return false
	}
	_ = s.SetReadDeadline(time.Time{})
	if s.ended.Load() {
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
		s.rest = b
		return false, nil
	}
	n, err := s.fd.writeTo(s.raw, b)
	s.rest = b[n:]
	return len(s.rest) == 0, err
}

// drain sends what write has left.
func (s *socket) drain() error {
	if s.eager != nil {
		return s.eager.Drain()
	}
	_, err := s.Conn.Write(s.rest)
	s.rest = nil
	return err
}

// endOutput tells the other side that nothing more will come.
func (s *socket) endOutput() {
	if s.half == nil || s.half.CloseWrite() != nil {
		_ = s.Close()
		return
	}
	s.ended.Store(true)
	s.linger()
}

func (s *socket) linger() { _ = s.SetReadDeadline(time.Now().Add(lingerFor)) }
