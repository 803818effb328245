package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/detcd/detcd/node/wire/links"
)

// dial connects to the peer, and returns its handshake response.
func (p *peer) dial(url string) (conn net.Conn, g links.Handshake, err error) {
	ctx, cancel := context.WithTimeout(p.ctx, p.t.config.DialTimeout)
	defer cancel()
	if url == "" {
		return nil, g, errors.New("no peer URL is known")
	}
	if conn, err = p.t.dial(ctx, url); err != nil {
		return nil, g, err
	}
	if g, err = p.handshake(ctx, conn); err != nil {
		_ = conn.Close()
		return nil, g, err
	}
	return conn, g, nil
}

// postConnectError is a failure after the connection was established, during a handshake.
type postConnectError struct{ error }

func (e *postConnectError) Unwrap() error { return e.error }

// classifyDialError maps a dial error to a links.Failure.
func classifyDialError(err error) links.Failure {
	var refusal *links.Refusal
	var postConnect *postConnectError
	switch {
	case errors.As(err, &refusal):
		return refusal.Why
	case errors.As(err, &postConnect):
		if isConnLost(postConnect.error) {
			return links.Cut
		}
		return links.Unreachable // a certificate was rejected, or one side does not use TLS
	case isConnRefused(err):
		return links.ConnRefused
	}
	return links.Unreachable
}

// isConnLost reports whether a connection timed out or closed. TLS alerts do not count: their Op is
// "remote error" or "local error".
func isConnLost(err error) bool {
	var op *net.OpError
	if errors.As(err, &op) {
		return op.Op == "read" || op.Op == "write"
	}
	var netErr net.Error
	return errors.As(err, &netErr) && netErr.Timeout() || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, context.Canceled)
}

// handshake runs the dialer's side of the handshake, and checks that the expected peer responds.
func (p *peer) handshake(ctx context.Context, conn net.Conn) (g links.Handshake, err error) {
	if deadline, ok := ctx.Deadline(); ok {
		if err := conn.SetDeadline(deadline); err != nil {
			return g, err
		}
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if _, err := conn.Write(p.t.handshakeFor(p.id, links.Accepted)); err != nil {
		return g, &postConnectError{fmt.Errorf("peer handshake: %w", err)}
	}
	g, err = readHandshake(conn)
	switch {
	case errors.Is(err, errNotPeerProtocol):
		return g, &links.Refusal{Text: "peer handshake: " + err.Error(), Why: links.OtherMember}
	case err != nil:
		return g, &postConnectError{fmt.Errorf("peer handshake: %w", err)}
	}
	known, err := p.t.self.CheckResponse(p.id, g, *p.t.formats.Load())
	if known {
		p.t.notifyFormats(g)
	}
	if known && g.Verdict.Refuses() && p.t.config.Refused != nil {
		p.t.config.Refused(p.id, g.Verdict)
	}
	if err != nil {
		return g, err
	}
	if g.Verdict == links.URLsRequested {
		if err := writePayload(conn, []byte(strings.Join(p.t.config.URLs, "\n"))); err != nil {
			return g, &postConnectError{fmt.Errorf("peer handshake: %w", err)}
		}
	}
	return g, conn.SetDeadline(time.Time{})
}
