package links

import (
	"cmp"
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// PendingHandshakes limits the inbound connections that have not completed a handshake. Any client
// can connect and stay silent, so a new connection evicts another if the set is full. The victim
// comes from the host with the most connections, and is the one whose grace period ends first.
// Members are not affected, as they send their handshake immediately.
//
// C is the network's connection type.
type PendingHandshakes[C any] struct {
	Size    int
	pending []*PendingConn[C] // in arrival order
}

// PendingConn is a pending connection in PendingHandshakes.
type PendingConn[C any] struct {
	Conn  C
	Host  string // remote address, without the port
	Since port.Instant
	// Handshaking is set once a TLS handshake has begun.
	Handshaking bool
	evicted     bool
}

// silentGrace is how long a connection is safe from eviction. It exceeds the time that a member
// needs for its handshake, even on a busy machine. In a burst, further connections wait in the
// kernel's accept queue.
const silentGrace = 25 * time.Millisecond

// handshakeGrace replaces silentGrace once a TLS handshake has begun, which needs a round trip and
// much CPU time. With the shorter period, a burst of handshakes would all fail, and retry forever.
const handshakeGrace = 500 * time.Millisecond

// graceEnd returns when the connection's grace period ends.
func (n *PendingConn[C]) graceEnd() port.Instant {
	if n.Handshaking {
		return n.Since.Add(handshakeGrace)
	}
	return n.Since.Add(silentGrace)
}

var markEvicted = mark.Rare("a new peer connection evicts a pending one")

// Enter adds n, and returns the evicted connection, if any. If wait is not 0, n was not added, and
// the caller retries after that time.
func (l *PendingHandshakes[C]) Enter(now port.Instant, n *PendingConn[C]) (victim *PendingConn[C], wait time.Duration) {
	if len(l.pending) >= l.Size {
		victim = l.pickVictim()
		if remaining := victim.graceEnd().Sub(now); remaining > 0 {
			return nil, min(remaining, silentGrace) // a slot may free up earlier
		}
		markEvicted.Hit()
		victim.evicted = true
		l.remove(victim)
	}
	n.Since = now
	l.pending = append(l.pending, n)
	return victim, 0
}

// pickVictim returns the connection to evict. The set must not be empty.
func (l *PendingHandshakes[C]) pickVictim() *PendingConn[C] {
	count := map[string]int{} // never iterated
	for _, n := range l.pending {
		count[n.Host]++
	}
	return slices.MaxFunc(l.pending, func(a, b *PendingConn[C]) int {
		return cmp.Or(count[a.Host]-count[b.Host], cmp.Compare(b.graceEnd(), a.graceEnd()))
	})
}

// Leave removes n, and reports whether it had been evicted.
func (l *PendingHandshakes[C]) Leave(n *PendingConn[C]) (evicted bool) {
	l.remove(n)
	return n.evicted
}

func (l *PendingHandshakes[C]) remove(n *PendingConn[C]) {
	if i := slices.Index(l.pending, n); i >= 0 {
		l.pending = slices.Delete(l.pending, i, i+1)
	}
}

// Len returns the number of pending connections.
func (l *PendingHandshakes[C]) Len() int { return len(l.pending) }
