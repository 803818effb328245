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

// handshakeTimeout limits protocol detection, including the TLS handshake, so that silent
// connections do not accumulate. Only tests change it.
var handshakeTimeout = 10 * time.Second

// preface starts every HTTP/2 connection (RFC 9113, section 3.4), and no HTTP/1.1 request.
var preface = []byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")

// tlsHandshake is the first byte of a TLS connection (RFC 8446, section 5.1), and of no HTTP
// request.
const tlsHandshake = 0x16

// protocols is the ALPN list, in the server's order of preference. A gRPC client that shares its
// configuration with an HTTP client offers both, but cannot use HTTP/1.1. Other clients that offer
// both can use either.
var protocols = []string{"h2", "http/1.1"}

// Splitter splits the connections of a listener into HTTP/1 and HTTP/2.
type Splitter struct {
	listener   net.Listener
	tls        *tls.Credentials // nil for plaintext only
	plain      bool
	onRejected func(Rejection)
	// HTTP1 and HTTP2 accept the connections of each protocol.
	HTTP1, HTTP2 *Queue
	handshakes   sync.WaitGroup
	ctx          context.Context
	cancel       context.CancelFunc
	// closeMu prevents new handshakes once Close may be waiting for them.
	closeMu sync.Mutex
	// release and exempt are set by Hold.
	release context.Context
	exempt  func(io.Reader, bool) bool
}

// Rejection is a connection that failed before its protocol was known.
type Rejection struct {
	Conn net.Conn
	// TLS is set if the TLS handshake failed.
	TLS *tls.Conn
	Err error
}

// NewSplitter returns a Splitter for l. With credentials it requires TLS, unless plain also allows
// plaintext. onRejected may be nil.
func NewSplitter(l net.Listener, credentials *tls.Credentials, plain bool, onRejected func(Rejection)) *Splitter {
	s := &Splitter{listener: l, tls: credentials, plain: plain || credentials == nil, onRejected: onRejected, HTTP1: newQueue(l.Addr()), HTTP2: newQueue(l.Addr())}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Serve accepts connections until the listener fails or is closed, and returns that error.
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

// isTemporary reports whether an Accept error is transient: a lack of descriptors or memory, or a
// client that left the backlog.
func isTemporary(err error) bool {
	for _, e := range []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.ECONNABORTED} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// Close stops accepting, drops unclassified connections and closes both queues.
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

// dispatch detects the protocol of c, and passes c to its queue.
func (s *Splitter) dispatch(c net.Conn) {
	// Close must not wait for the timeout of a silent connection.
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
	// Once c is queued, it may be served before this goroutine runs again. So Close must not close
	// c from here on.
	stillOpen := stopClose()
	if !stillOpen && err == nil {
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

// detectProtocol reads enough of c to identify its protocol, and returns a connection that replays
// those bytes. tlsConn is set only if the TLS handshake failed.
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
	tlsConn = s.tls.Server(newBufferedConn(newReplayConn(c, first)), offered...)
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
	conn, isHTTP2, err = sniff(tlsConn, nil) // ALPN was not conclusive
	return nil, conn, isHTTP2, err
}

// errNotHTTP rejects a connection that is neither HTTP/1 nor HTTP/2.
var errNotHTTP = errors.New("received data is not an HTTP request")

// sniff compares the start of c with the HTTP/2 preface. Anything else must be an HTTP/1 request
// line.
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
				return newReplayConn(c, buf), false, nil // net/http reports the error
			}
			return nil, false, err
		}
	}
}

// maxRequestLineBytes limits how much sniff reads. A longer line is left to net/http.
const maxRequestLineBytes = 1 << 10

// replayConn is a connection that first returns bytes that were already read.
type replayConn struct {
	net.Conn
	// prefix needs no lock, as only one goroutine reads.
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
	r.prefix = r.prefix[n:]
	if len(r.prefix) == 0 {
		r.prefix = nil
	}
	return n, nil
}

// unwrap implements connWrapper.
func (r *replayConn) unwrap() net.Conn { return r.Conn }

// connWrapper is a connection that this package has wrapped around another.
type connWrapper interface{ unwrap() net.Conn }

// TLS returns the TLS layer of a Splitter's connection, or nil for plaintext.
func TLS(c net.Conn) *tls.Conn {
	for {
		wrapper, ok := c.(connWrapper)
		if !ok {
			tlsConn, _ := c.(*tls.Conn)
			return tlsConn
		}
		c = wrapper.unwrap()
	}
}
