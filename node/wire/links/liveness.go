package links

import (
	"time"

	"github.com/detcd/detcd/node/port"
)

// liveness infers from connections whether the peer's process has exited. After any exit, the
// kernel closes the process's connections, and refuses new ones immediately. A machine that is down
// or unreachable times out instead.
type liveness struct {
	wasConnected   bool // there was a connection since Gone last returned true
	refusals       int  // consecutive dials that were refused
	firstRefusalAt port.Instant
}

func (l *liveness) recordFailure(now port.Instant, reason Failure) {
	if reason != ConnRefused {
		l.refusals = 0
		return
	}
	if l.refusals == 0 {
		l.firstRefusalAt = now
	}
	l.refusals++
}

// recordDisconnect records that the last connection has closed. Refusals that began over maxAge
// ago, while the peer was connected, are no evidence of an exit.
func (l *liveness) recordDisconnect(now port.Instant, maxAge time.Duration) {
	if l.refusals > 0 && now.Sub(l.firstRefusalAt) > maxAge {
		l.wasConnected = false
	}
}

// Gone reports whether the peer's process appears to have exited: no connection is left in either
// direction, and all its addresses refuse connections. It returns true once for each connected
// period. Call it after Failed and Ended.
func (l *Link) Gone() bool {
	gone := l.liveness.wasConnected && l.outbound.conn == 0 && len(l.inbound) == 0 && l.liveness.refusals >= len(l.addresses)
	if gone {
		l.liveness.wasConnected = false
	}
	return gone
}
