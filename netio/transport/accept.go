package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/links"
)

// acceptRetryDelay is the delay after an Accept error, such as too many open files.
const acceptRetryDelay = 50 * time.Millisecond

// accept accepts connections until l is closed.
func (t *Transport) accept(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			if t.closing.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			if suppressed, ok := t.logLimiter.Allow("accept"); ok {
				t.log(port.Warn, "failed to accept a peer connection", "address", l.Addr(), "error", err, "left-out", suppressed)
			}
			select {
			case <-time.After(acceptRetryDelay):
			case <-t.closing.Done():
				return
			}
			continue
		}
		// Take a slot before starting a goroutine. This bounds the goroutines too, except those
		// about to exit.
		stage := &t.peerHandshakes
		tlsConn, _ := conn.(*tls.Conn)
		if tlsConn != nil {
			stage = &t.tlsHandshakes
		}
		pc := stage.enter(t.closing, conn)
		if pc == nil {
			_ = conn.Close()
			return
		}
		t.workers.Go(func() { t.handleConn(pc, tlsConn) })
	}
}

// handleConn runs the handshakes on an inbound connection, and then reads its messages.
func (t *Transport) handleConn(pc *pendingConn, tlsConn *tls.Conn) {
	conn := pc.Conn
	defer func() { _ = conn.Close() }()
	stop := context.AfterFunc(t.closing, func() { _ = conn.Close() })
	if tlsConn != nil {
		pc = t.acceptTLS(pc, tlsConn)
	}
	var p *peer
	var hello links.Handshake
	if pc != nil {
		p, hello = t.identify(pc)
	}
	stop()
	if p != nil {
		p.serveInbound(conn, hello)
	}
}

// acceptTLS runs the TLS handshake, and moves the connection to peerHandshakes. It returns nil on
// failure.
func (t *Transport) acceptTLS(pc *pendingConn, tlsConn *tls.Conn) *pendingConn {
	if err := t.handshakeTLS(pc, tlsConn); err != nil {
		if !t.tlsHandshakes.leave(pc) && t.closing.Err() == nil {
			t.tlsRejections.Record(tlsConn, err)
		}
		return nil
	}
	// Keep the TLS slot until the next one is acquired, so that the total stays bounded.
	next := t.peerHandshakes.enter(t.closing, pc.Conn)
	if t.tlsHandshakes.leave(pc) && next != nil {
		t.peerHandshakes.leave(next)
		return nil
	}
	return next
}

// identify runs the peer handshake, and logs a rejection. It returns nil if the dialer is not an
// accepted peer.
func (t *Transport) identify(pc *pendingConn) (*peer, links.Handshake) {
	p, hello, err := t.acceptHandshake(pc.Conn)
	evicted := t.peerHandshakes.leave(pc)
	// A connection that closes without data is a port check, which is not logged.
	if err == nil || evicted || errors.Is(err, io.EOF) {
		return p, hello
	}
	isNew := t.rejected.add(rejectionKey(pc.Conn, err))
	if isNew {
		t.log(port.Warn, "rejected a peer connection", "remote-addr", pc.Conn.RemoteAddr(), "error", err)
	}
	return p, hello
}

// handshakeTLS runs the TLS handshake within DialTimeout.
func (t *Transport) handshakeTLS(pc *pendingConn, tlsConn *tls.Conn) error {
	if err := tlsConn.SetDeadline(time.Now().Add(t.config.DialTimeout)); err != nil {
		return err
	}
	return tlsConn.HandshakeContext(tls.OnHello(t.closing, func() { t.tlsHandshakes.markTLSStarted(pc) }))
}

// logEviction logs that a pending connection was evicted.
func (t *Transport) logEviction(pc *pendingConn) {
	if suppressed, ok := t.logLimiter.Allow("evicted " + pc.Host); ok {
		t.log(port.Warn, "closed a peer connection: its handshake was too slow, and other "+
			"connections are waiting", "remote-addr", pc.Conn.RemoteAddr(),
			"connected-for", t.instant().Sub(pc.Since).Round(time.Millisecond), "left-out", suppressed)
	}
}

// acceptHandshake reads a handshake request, and responds. It returns the peer, or nil if the
// connection must be closed.
func (t *Transport) acceptHandshake(conn net.Conn) (p *peer, g links.Handshake, err error) {
	if err := conn.SetDeadline(time.Now().Add(t.config.DialTimeout)); err != nil {
		return nil, g, err
	}
	prefix := make([]byte, len(handshakeMagic))
	if _, err := io.ReadFull(conn, prefix); err != nil {
		return nil, g, err
	}
	if t.config.HTTPHandler != nil && isHTTPRequest(prefix) {
		return nil, g, t.serveHTTP(conn, prefix)
	}
	if g, err = readHandshake(io.MultiReader(bytes.NewReader(prefix), conn)); err != nil {
		return nil, g, err
	}
	if t.config.Dialed != nil && g.Cluster != 0 {
		t.config.Dialed(g)
	}
	verdict, p, shouldNotify := t.checkHandshake(g)
	if shouldNotify {
		t.notifyFormats(g)
	}
	if _, err := conn.Write(t.handshakeFor(g.From, verdict)); err != nil {
		return nil, g, fmt.Errorf("send handshake response: %w", err)
	}
	switch verdict {
	case links.MemberListRequest:
		return nil, g, writePayload(conn, t.config.MemberListRequest())
	case links.ReplacementRequest:
		return nil, g, t.handleReplace(conn, g)
	case links.URLsRequested:
		if p, err = t.addUnlistedPeer(conn, g); err != nil {
			return nil, g, err
		}
		verdict = links.Accepted
	}
	if verdict != links.Accepted {
		return nil, g, &rejectedPeerError{from: g.From, cluster: g.Cluster, verdict: verdict}
	}
	if err := conn.SetDeadline(time.Time{}); err != nil {
		return nil, g, err
	}
	return p, g, nil
}

// serveInbound registers an inbound connection, and reads from it until it closes.
func (p *peer) serveInbound(conn net.Conn, g links.Handshake) {
	c := newConnection(conn, g)
	register := func() links.Conn { return p.link.Accepted(p.t.instant(), c.id) }
	err := p.addConn(c, register)
	if err == nil {
		p.readLoop(c)
	}
}

// countingReader counts the bytes read.
type countingReader struct {
	timeoutReader
	bytes *atomic.Uint64
}

func (r *countingReader) Read(b []byte) (int, error) {
	n, err := r.timeoutReader.Read(b)
	r.bytes.Add(uint64(n))
	return n, err
}
