package listen

import (
	"errors"
	"net"
	"net/url"
	"sync"
)

// Pool lends listening sockets to a server, and can take them back open for its successor. So ports
// that the system chose stay the same, and a caller's listeners, which nobody could reopen, go on.
// A borrower that closes its listener before Reclaim closes the socket.
type Pool struct {
	mu      sync.Mutex
	sockets []*pooledSocket // in the order of opening, which tells apart those with port 0
}

// NewPool returns a pool that owns the given listeners.
func NewPool(given []net.Listener) *Pool {
	p := &Pool{}
	for _, l := range given {
		p.sockets = append(p.sockets, newPooledSocket(l, ""))
	}
	return p
}

// LendGiven lends the listeners that NewPool was given.
func (p *Pool) LendGiven() (listeners []net.Listener) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.sockets {
		if s.address == "" {
			listeners = append(listeners, p.lend(s))
		}
	}
	return listeners
}

// open lends a reclaimed socket for u, or else a new one.
func (p *Pool) open(u url.URL, o Options) (net.Listener, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.sockets {
		if s.address == Address(u) && s.loan == nil {
			return p.lend(s), nil
		}
	}
	l, err := openSocket(u, o)
	if err != nil {
		return nil, err
	}
	s := newPooledSocket(l, Address(u))
	p.sockets = append(p.sockets, s)
	return p.lend(s), nil
}

func (p *Pool) lend(s *pooledSocket) *loan {
	s.loan = &loan{pool: p, socket: s, reclaimed: make(chan struct{})}
	return s.loan
}

// Reclaim ends all loans. Their listeners act as if closed, while new connections wait for the next
// borrower.
func (p *Pool) Reclaim() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.sockets {
		if s.loan != nil {
			close(s.loan.reclaimed)
			s.loan = nil
		}
	}
}

// Close closes the sockets that are still open.
func (p *Pool) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var errs []error
	for _, s := range p.sockets {
		errs = append(errs, s.close())
	}
	return errors.Join(errs...)
}

// pooledSocket accepts in its own goroutine, as only closing a listener interrupts its Accept.
type pooledSocket struct {
	listener net.Listener
	address  string // as of Address, or "" for a given listener
	loan     *loan  // guarded by Pool.mu; nil unless it is lent
	wanted   chan struct{}
	accepted chan acceptResult
	closed   chan struct{}
}

type acceptResult struct {
	conn net.Conn
	err  error
}

func newPooledSocket(l net.Listener, address string) *pooledSocket {
	s := &pooledSocket{
		listener: l, address: address,
		wanted: make(chan struct{}), accepted: make(chan acceptResult), closed: make(chan struct{}),
	}
	go s.acceptOnDemand()
	return s
}

// acceptOnDemand leaves connections in the kernel's queue until a borrower wants one.
func (s *pooledSocket) acceptOnDemand() {
	for {
		select {
		case <-s.wanted:
		case <-s.closed:
			return
		}
		conn, err := s.listener.Accept()
		select {
		case s.accepted <- acceptResult{conn, err}:
		case <-s.closed:
			if err == nil {
				_ = conn.Close()
			}
			return
		}
	}
}

// close needs Pool.mu.
func (s *pooledSocket) close() error {
	select {
	case <-s.closed:
		return nil
	default:
		close(s.closed)
		return s.listener.Close()
	}
}

// loan is one borrower's use of a socket.
type loan struct {
	pool      *Pool
	socket    *pooledSocket
	reclaimed chan struct{}
}

// Accept implements net.Listener.
func (l *loan) Accept() (net.Conn, error) {
	for {
		select { // first, lest it take a connection from the next borrower
		case <-l.reclaimed:
			return nil, net.ErrClosed
		default:
		}
		select {
		case l.socket.wanted <- struct{}{}:
		case r := <-l.socket.accepted:
			return r.conn, r.err
		case <-l.reclaimed:
		case <-l.socket.closed:
			return nil, net.ErrClosed
		}
	}
}

// Close implements net.Listener.
func (l *loan) Close() error {
	l.pool.mu.Lock()
	defer l.pool.mu.Unlock()
	if l.socket.loan != l {
		return nil
	}
	return l.socket.close()
}

// Addr implements net.Listener.
func (l *loan) Addr() net.Addr { return l.socket.listener.Addr() }
