package links

import (
	"cmp"
	"slices"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

// Lobby decides who of those has a place who have dialled, and have not said yet who they are.
// Anybody can come in, so it has a bound. Anybody can also stay and say nothing. So a newcomer who
// finds the lobby full takes the place of another one: of the address with the most newcomers, the
// one whose grace ends first. Members are safe from that, as they say at once who they are.
//
// C is what the network knows a newcomer by.
type Lobby[C any] struct {
	Size    int
	pending []*Newcomer[C] // in the order they came
}

// Newcomer is one connection in a lobby.
type Newcomer[C any] struct {
	Conn  C
	Host  string // the address that it comes from, without the port
	Since port.Instant
	// Handshaking says that it has begun a TLS handshake.
	Handshaking bool
	evicted     bool
}

// silentGrace is how long a newcomer may stay in any case. It is longer than a member needs to greet,
// also on a busy machine. When many come at once, the others wait in the kernel meanwhile, with
// their greetings.
const silentGrace = 25 * time.Millisecond

// handshakeGrace takes its place once a TLS handshake has begun. That needs a round trip and much
// processor time. If handshakes were cut off as soon as silence is, many at once would all fail,
// and begin again for ever.
const handshakeGrace = 500 * time.Millisecond

// graceEnd is when the newcomer's grace ends.
func (n *Newcomer[C]) graceEnd() port.Instant {
	if n.Handshaking {
		return n.Since.Add(handshakeGrace)
	}
	return n.Since.Add(silentGrace)
}

var markEvicted = mark.Rare("who dials finds the lobby full, and one who has said nothing makes way")

// Enter lets n in; victim is the one who had to make way for it, nil if nobody had to. If wait is
// not 0, n was not let in: ask again after that time.
func (l *Lobby[C]) Enter(now port.Instant, n *Newcomer[C]) (victim *Newcomer[C], wait time.Duration) {
	if len(l.pending) >= l.Size {
		victim = l.pickVictim()
		if remaining := victim.graceEnd().Sub(now); remaining > 0 {
			return nil, min(remaining, silentGrace) // somebody may leave meanwhile
		}
		markEvicted.Hit()
		victim.evicted = true
		l.remove(victim)
	}
	n.Since = now
	l.pending = append(l.pending, n)
	return victim, 0
}

// pickVictim returns the one who has to make way. The lobby must not be empty.
func (l *Lobby[C]) pickVictim() *Newcomer[C] {
	count := map[string]int{} // looked up, never ranged
	for _, n := range l.pending {
		count[n.Host]++
	}
	return slices.MaxFunc(l.pending, func(a, b *Newcomer[C]) int {
		return cmp.Or(count[a.Host]-count[b.Host], cmp.Compare(b.graceEnd(), a.graceEnd()))
	})
}

// Leave ends a stay. thrown says that it had ended already, as the newcomer had to make way.
func (l *Lobby[C]) Leave(n *Newcomer[C]) (evicted bool) {
	l.remove(n)
	return n.evicted
}

func (l *Lobby[C]) remove(n *Newcomer[C]) {
	if i := slices.Index(l.pending, n); i >= 0 {
		l.pending = slices.Delete(l.pending, i, i+1)
	}
}

// Len returns how many there are.
func (l *Lobby[C]) Len() int { return len(l.pending) }
