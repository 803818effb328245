package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/links"
)

// ReplaceTimeoutFor returns the timeout for replacing a member, which takes two membership changes.
func ReplaceTimeoutFor(electionTimeout time.Duration) time.Duration {
	return max(20*time.Second, 2*DialTimeoutFor(electionTimeout))
}

// ErrReplaceUnsupported is returned by RequestReplacement if the peer's build does not support
// replacement.
var ErrReplaceUnsupported = errors.New(
	"the peer does not support member replacement; upgrade it to a " +
		"newer build of detcd")

// RequestReplacement requests that the member at a peer URL replace old, which has lost its data.
// The caller is old's own process, before it rejoins the cluster. payload is passed to
// Config.Replace. A nonempty response is the reason for a refusal. The only timeout is that of ctx.
func RequestReplacement(ctx context.Context, url string, credentials *tls.Credentials, cluster uint64, old port.MemberID, payload []byte) (response []byte, err error) {
	conn, err := dialURL(ctx, url, credentials)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if _, err := conn.Write(encodeHandshake(links.Handshake{Version: links.Protocol, Oldest: links.ProtocolOldest, Verdict: links.ReplacementRequest, Cluster: cluster, From: old})); err != nil {
		return nil, err
	}
	g, err := readHandshake(conn)
	if err != nil {
		return nil, err
	}
	switch g.Verdict {
	case links.ReplacementRequest:
	case links.WrongTarget:
		return nil, ErrReplaceUnsupported
	default:
		return nil, fmt.Errorf("refused: %v", g.Verdict)
	}
	if err := writePayload(conn, payload); err != nil {
		return nil, err
	}
	return readPayload(conn)
}

// handleReplace serves a replacement request.
func (t *Transport) handleReplace(conn net.Conn, g links.Handshake) error {
	payload, err := readPayload(conn)
	if err != nil {
		return fmt.Errorf("read the replacement request of member %x: %w", uint64(g.From), err)
	}
	timeout := ReplaceTimeoutFor(t.config.ElectionTimeout)
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(t.closing, timeout)
	defer cancel()
	return writePayload(conn, t.config.Replace(ctx, g.From, payload))
}
