package links

import (
	"time"

	"github.com/detcd/detcd/node/port"
)

// liveness is what connections tell of the peer's process. When a process ends, however it does,
// the kernel closes its connections, and then refuses at once whoever dials. A machine that is
// down, or out of reach, refuses nobody: it is silent.
type liveness struct {
	wasConnected   bool         // there was a connection since the process was last found gone
	refusals       int          // attempts in a row to which a machine has answered that nobody listens
	firstRefusalAt port.Instant // when the first of them ended
}

func (p *liveness) recordFailure(now port.Instant, reason Failure) {
	if reason != NobodyListens {
		p.refusals = 0
		return
	}
	if p.refusals == 0 {
		p.firstRefusalAt = now
	}
	p.refusals++
}

// recordDisconnect notes that the last connection has ended. Where the machine had refused for long while
// there was one, its refusals tell nothing.
func (p *liveness) recordDisconnect(now port.Instant, maxAge time.Duration) {
	if p.refusals > 0 && now.Sub(p.firstRefusalAt) > maxAge {
		p.wasConnected = false
	}
}

// Gone says that the peer's process has ended, as far as one can know: no connection is left, in
// either direction, and nobody listens at any of its addresses. It says so once for each time that
// there was a connection. Ask after Failed and Ended.
func (l *Link) Gone() bool {
	gone := l.liveness.wasConnected && l.outbound.conn == 0 && len(l.inbound) == 0 && l.liveness.refusals >= len(l.addresses)
	if gone {
		l.liveness.wasConnected = false
	}
	return gone
}
