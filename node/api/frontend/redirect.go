package frontend

import (
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/health"
)

// This file moves the streams and connections of an unhealthy member's clients. Package call
// decides which unary calls are redirected.

var (
	markStreamRedirected = mark.New("an unhealthy member redirects a stream")
	markGoAway           = mark.Rare("an unhealthy member asks a client to reconnect")
)

// shouldRedirect reports whether a long-lived call should move to another member. Keep-alives need
// only the leader. A watch that requires no leader stays, as it may be replaying history that this
// member has. Only a full disk, on which etcd would exit, ends the waits of all clients.
func (l *CallTransport) shouldRedirect(h health.Verdict) bool {
	switch {
	case h.Cause == node.DiskFull && l.kind != keepAliveCall:
		return l.kind != healthWatchCall
	case !l.resumable() || !h.Redirects(0):
		return false
	case l.kind == keepAliveCall:
		// A client that came back may have no other endpoint. A late renewal is better than none.
		return h.Has(node.NoQuorum) && !(h.SlowLink && l.cameBack)
	}
	return l.requiresLeader && h.Cause != node.ReadStalled
}

// redirect ends a call with ErrNotProposable, after a pause, as some versions of clientv3 reopen a
// stream at once. The caller holds the host's lock.
func (s *Server) redirect(l *CallTransport) {
	markStreamRedirected.Hit()
	s.Host.After(s.ElectionTimeout/10, func() {
		s.Host.Lock()
		defer s.Host.Unlock()
		if l.element != nil {
			l.end(core.ErrNotProposable)
		}
	})
}

// Disconnect sends away the client of a call that has had no effect, and is called before Finish.
// retries is set if the client is clientv3, and full if the member's disk is. It reports whether
// the client will open a new gRPC connection.
func (s *Stream) Disconnect(retries, full bool) (reconnects bool) {
	// gRPC itself retries a refused call once. clientv3 does more for ErrNotProposable.
	s.refused = !retries
	// A stuck member keeps the connection: it still serves renewals and serializable reads.
	return full && s.conn.goAway(0)
}

// goAwayInterval bounds the rate of handshakes that redirects cause, as during quorum loss.
const goAwayInterval = 10 * time.Millisecond

// moveClient closes the connection of a redirected call. Otherwise a client behind a load balancer
// would return for ever, and one without retries would never leave a full member.
func (s *Server) moveClient(l *CallTransport) {
	h := s.Member.Status().Health
	stream, isGRPC := l.stream.(*Stream)
	full := h.Cause == node.DiskFull
	switch {
	case full || h.Stuck && !l.retries:
		if l.stream.Disconnect(l.retries, full) {
			s.expectReconnect(l.address)
		}
	case h.Wait != 0 && isGRPC && l.retries:
		now := s.Host.Now()
		if int64(now) >= s.goAwayAt.Load() && stream.conn.goAway(s.ElectionTimeout) {
			markGoAway.Hit()
			s.goAwayAt.Store(int64(now.Add(goAwayInterval)))
		}
	}
}

// goAway begins a graceful shutdown of a connection that has reached an age. It reports whether it
// did. Calls in flight and streams continue.
func (c *Conn) goAway(minAge time.Duration) bool {
	c.transport.Lock()
	defer c.transport.Unlock()
	now := c.transport.Now()
	if c.goingAway || c.closed || now.Sub(c.openedAt) < minAge {
		return false
	}
	c.goingAway = true
	c.Shutdown(now)
	return true
}

// expectReconnect makes Accepts refuse one more connection of a client.
func (s *Server) expectReconnect(address string) {
	s.Host.Lock()
	defer s.Host.Unlock()
	if s.reconnects[0] == nil {
		s.reconnects[0] = map[string]int{}
	}
	s.reconnects[0][address]++
}

// Accepts reports whether to serve a new gRPC connection. A gRPC client tries its next endpoint
// only if a handshake fails, but a probe's handshake looks the same. So a full member refuses just
// the reconnect that follows each connection that it has closed.
func (s *Server) Accepts(address string) bool {
	s.Host.Lock()
	defer s.Host.Unlock()
	for _, expected := range [...]map[string]int{s.reconnects[1], s.reconnects[0]} {
		if expected[address] > 0 {
			expected[address]--
			return false
		}
	}
	return true
}
