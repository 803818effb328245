package listen

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/detcd/detcd/netio/tls"
)

// handshakeTimeout is how long a new connection has to show what it speaks (TLS handshake included), so that connections that
// say nothing do not pile up. Only tests change it.
var handshakeTimeout = 10 * time.Second

// preface is what every HTTP/2 connection begins with (RFC 9113, section 3.4); no HTTP/1.1 request does.
var preface = []byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")

// tlsHandshake is the first byte of a TLS connection (RFC 8446, section 5.1); no HTTP request begins with it.
const tlsHandshake = 0x16

// protocols are what clients are offered over TLS. The server's order decides. A gRPC client whose configuration is shared with an HTTP client offers both, and
// can't go on with HTTP/1.1; whoever else offers both can speak either.
var protocols = []string{"h2", "http/1.1"}

// Splitter sorts the connections of one listener into those of HTTP/1 and those of HTTP/2.
type Splitter struct {
	listener   net.Listener
	tls        *tls.Credentials // nil: without TLS
	plain      bool
	onRejected func(Rejection)
	// HTTP1 and HTTP2 are listeners of their own.
	HTTP1, HTTP2 *Queue
	handshakes   sync.WaitGroup
	ctx          context.Context
	cancel       context.CancelFunc
	// closeMu keeps a handshake from beginning once Close may be waiting for them.
	closeMu sync.Mutex
	// release and exempt are set by Hold.
	release context.Context
	exempt  func(io.Reader, bool) bool
}

// Rejection is a connection that did not get as far as a protocol.
type Rejection struct {
	Conn net.Conn
	// TLS is the handshake that failed; nil: it did not come to one.
	TLS *tls.Conn
	Err error
}

// NewSplitter splits l. With credentials, connections are secured; with plain and those, both kinds are accepted. rejected, unless
// nil, is told of connections that did not get as far as a protocol.
func NewSplitter(l net.Listener, credentials *tls.Credentials, plain bool, onRejected func(Rejection)) *Splitter {
	s := &Splitter{listener: l, tls: credentials, plain: plain || credentials == nil, onRejected: onRejected, HTTP1: newQueue(l.Addr()), HTTP2: newQueue(l.Addr())}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Serve accepts connections until the listener is closed, and returns why.
func (s *Splitter) Serve() error {
	var delay time.Duration
	for {
		c, err := s.listener.Accept()
		if err != nil {
			if s.ctx.Err() != nil {
				return net.ErrClosed
			}
			if isTemporary(err) {
				delay = min(max(2*delay, 5*time.Millisecond), time.Second)
				select {
				case <-time.After(delay):
					continue
				case <-s.ctx.Done():
					return net.ErrClosed
				}
			}
			return err
		}
		delay = 0
		s.closeMu.Lock()
		if s.ctx.Err() == nil {
			s.handshakes.Go(func() { s.dispatch(c) })
		} else {
			c.Close()
		}
		s.closeMu.Unlock()
	}
}

// isTemporary is an error of Accept that passes: descriptors or memory have run out, or a client went away while it waited.
func isTemporary(err error) bool {
	for _, e := range []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.ECONNABORTED} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// Close stops accepting, drops connections that were not sorted yet and closes both queues.
func (s *Splitter) Close() error {
	s.closeMu.Lock()
	s.cancel()
	s.closeMu.Unlock()
	err := s.listener.Close()
	s.handshakes.Wait()
	s.HTTP1.Close()
	s.HTTP2.Close()
	return err
}

// dispatch finds out what c speaks and passes it on.
func (s *Splitter) dispatch(c net.Conn) {
	// A close while c is still silent must not wait for its time-out.
	stopClose := context.AfterFunc(s.ctx, func() { c.Close() })
	if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		c.Close()
		return
	}
	tlsConn, conn, isHTTP2, err := s.detectProtocol(c)
	if err == nil {
		err = c.SetDeadline(time.Time{})
	}
	if err == nil && s.holding() {
		conn, err = s.hold(conn, isHTTP2)
	}
	// Whoever takes c from the queue may have answered it before this goroutine runs again. So Close must leave c alone from here on.
	if !stopClose() && err == nil {
		err = net.ErrClosed
	}
	if err != nil {
		c.Close()
		if s.onRejected != nil && s.ctx.Err() == nil {
			s.onRejected(Rejection{c, tlsConn, err})
		}
		return
	}
	q := s.HTTP1
	if isHTTP2 {
		q = s.HTTP2
	}
	q.put(conn)
}

// detectProtocol reads as much of c as tells its protocol, and returns a connection on which nothing seems to have been read; two says that it is HTTP/2. secured is a
// TLS handshake that was begun and not finished.
func (s *Splitter) detectProtocol(c net.Conn) (tlsConn *tls.Conn, conn net.Conn, isHTTP2 bool, err error) {
	if s.tls == nil {
		conn, isHTTP2, err = sniff(c, nil)
		return nil, conn, isHTTP2, err
	}
	var first []byte
	if s.plain {
		first = make([]byte, 1)
		if _, err := io.ReadFull(c, first); err != nil {
			return nil, nil, false, err
		}
		if first[0] != tlsHandshake {
			conn, isHTTP2, err = sniff(c, first)
			return nil, conn, isHTTP2, err
		}
	}
	held := s.holding()
	offered := protocols
	if held {
		offered = heldProtocols
	}
	tlsConn = s.tls.Server(newEager(newReplayConn(c, first)), offered...)
	if err := tlsConn.HandshakeContext(s.ctx); err != nil {
		return tlsConn, nil, false, err
	}
	switch tlsConn.ConnectionState().NegotiatedProtocol {
	case "h2":
		return nil, tlsConn, true, nil
	case "http/1.1":
		if !held { // otherwise it may be a gRPC client that offered both, and speaks HTTP/2 anyway
			return nil, tlsConn, false, nil
		}
	}
	conn, isHTTP2, err = sniff(tlsConn, nil) // a client that does not name its protocol
	return nil, conn, isHTTP2, err
}

// errNotHTTP is a connection that speaks neither.
var errNotHTTP = errors.New("received data is not an HTTP request")

// sniff compares the beginning of c with the HTTP/2 preface. What differs from that must have a request's first line.
func sniff(c net.Conn, prefix []byte) (conn net.Conn, isHTTP2 bool, err error) {
	buf := make([]byte, len(prefix), maxRequestLineBytes)
	copy(buf, prefix)
	for {
		if len(buf) >= len(preface) && bytes.HasPrefix(buf, preface) {
			return newReplayConn(c, buf), true, nil
		}
		if !bytes.HasPrefix(preface, buf) {
			line, _, complete := bytes.Cut(buf, []byte("\n"))
			if complete && len(bytes.TrimSpace(line)) > 0 && !bytes.Contains(line, []byte(" HTTP/1.")) {
				return nil, false, errNotHTTP
			}
			if complete || len(buf) == cap(buf) {
				return newReplayConn(c, buf), false, nil
			}
		}
		n, err := c.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		if err != nil && n == 0 {
			if len(buf) > 0 && !bytes.HasPrefix(preface, buf) {
				return newReplayConn(c, buf), false, nil // net/http says what is wrong
			}
			return nil, false, err
		}
	}
}

// maxRequestLineBytes is how much of a first line is looked at. A longer one is net/http's affair.
const maxRequestLineBytes = 1 << 10

// replayConn is a connection whose first bytes were read already and are read again.
type replayConn struct {
	net.Conn
	// Invariant: only one goroutine reads, as with any protocol on a connection.
	prefix []byte
}

func newReplayConn(c net.Conn, prefix []byte) net.Conn {
	if len(prefix) == 0 {
		return c
	}
	return &replayConn{Conn: c, prefix: prefix}
}

// Read implements net.Conn.
func (r *replayConn) Read(p []byte) (int, error) {
	if len(r.prefix) == 0 {
		return r.Conn.Read(p)
	}
	n := copy(p, r.prefix)
	if r.prefix = r.prefix[n:]; len(r.prefix) == 0 {
		r.prefix = nil
	}
	return n, nil
}

// unwrap implements layer.
func (r *replayConn) unwrap() net.Conn { return r.Conn }

// connWrapper is a connection that this package has put on top of another.
type connWrapper interface{ unwrap() net.Conn }

// TLS is the secured connection below one that a Splitter has sorted; nil for a plain one.
func TLS(c net.Conn) *tls.Conn {
	for {
		l, ok := c.(connWrapper)
		if !ok {
			tlsConn, _ := c.(*tls.Conn)
			return tlsConn
		}
		c = l.unwrap()
	}
}
