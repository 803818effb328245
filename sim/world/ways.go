package world

import (
	"time"

	"github.com/detcd/detcd/node/links"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/prng"
)

// Ways is a network as production has it: hosts are at addresses, and a message travels on a
// connection that one of two hosts has dialled. Who dials whom, who is let in, and which connection
// a message takes is decided by package links, as in production (netio/transport). Without Ways,
// messages find a host by its id.
//
// What befalls messages on their way is the same: see Net.
type Ways struct {
	// Told, if not nil, is told in words what becomes of a host's connections with another one. It
	// changes nothing.
	Told func(h *Host, peer port.MemberID, text string)

	n       *Net
	chance  *prng.Source
	cluster uint64
	// leads has the host at each address. nil: a machine, but nobody who listens. Looked up, never
	// ranged.
	leads  map[string]*Host
	turned [][]Way // from, to
	wires  []*wire // all that ever were, by their numbers from 1 on
	stand  []*wire // those that are not over on both sides
}

// Way is what befalls whoever dials from one host to another. But for Swallowed, connections that
// stand go on.
type Way uint8

// Ways from one host to another.
const (
	Open      Way = iota
	Unknown       // the name is not known there
	Refused       // a machine says that nobody listens
	Filtered      // nobody answers: a firewall, or an address that is good behind a NAT only
	Swallowed     // connections are made, and nothing comes through, also on those that stand
)

var wayNames = [...]string{"open", "of no known name", "refused", "filtered", "swallowed"}

func (w Way) String() string { return wayNames[w] }

// What production has (netio/transport).
const (
	dialTimeout = 2 * time.Second
	lineSilence = 5 * time.Second
	pingPause   = 500 * time.Millisecond
	backoffMin  = 10 * time.Millisecond
	backoffMax  = links.RedialPeriod
	// newcomersMost is far less than in production, so that few silent strangers fill a lobby.
	newcomersMost = 4
)

// UseWays has the hosts reach each other by addresses, as members of a cluster. It must be called
// before any of them begins a life.
func (n *Net) UseWays(cluster uint64) *Ways {
	n.ways = &Ways{n: n, chance: n.w.Stream("ways of the network"), cluster: cluster,
		leads: map[string]*Host{}}
	for range n.w.hosts {
		n.ways.grow()
	}
	n.w.After(pingPause, Connecting, n.ways.beat)
	return n.ways
}

func (w *Ways) grow() {
	for i := range w.turned {
		w.turned[i] = append(w.turned[i], Open)
	}
	w.turned = append(w.turned, make([]Way, len(w.turned)+1))
}

// Lead has an address lead to a host from now on. nil: to a machine where nobody listens. An address
// of which nothing was said is a name that nobody knows.
func (w *Ways) Lead(url string, to *Host) { w.leads[url] = to }

// Turn changes what befalls who dials from one host to another.
func (w *Ways) Turn(from, to *Host, way Way) { w.turned[from.index][to.index] = way }

// Turned returns what Turn has set.
func (w *Ways) Turned(from, to *Host) Way { return w.turned[from.index][to.index] }

// wire is a connection. Side 0 has dialled.
type wire struct {
	number links.Conn
	sides  [2]side
	by     *attempt
	silent int64 // since when nothing comes through; 0: it does
	stale  bool  // at the last beat, one side did not hold its end any more
}

// side is one end of a wire.
type side struct {
	station *station
	near    *neighbour // whom the station takes the other side for; nil: it does not know yet
	says    port.Formats
	closed  bool // it says nothing more
	over    bool // it hears nothing more
}

// gone says that a side does not hold its end any more.
func (s *side) gone() bool { return s.closed || s.over || !s.station.lives() }

// sideOf returns the index of a host's side.
func (c *wire) sideOf(h *Host) int {
	if c.sides[0].station.host == h {
		return 0
	}
	return 1
}

// hop draws how long a greeting takes from one host to another.
func (w *Ways) hop(from, to *Host) time.Duration {
	wt := &w.n.links[from.index][to.index].weather
	return w.chance.Duration(wt.DelayLeast, wt.DelayMost)
}

// trail is hop for what comes after all messages that are under way.
func (w *Ways) trail(from, to *Host) time.Duration {
	after := w.hop(from, to)
	for _, last := range w.n.links[from.index][to.index].last {
		after = max(after, time.Duration(last-w.n.w.now)+1)
	}
	return after
}

// cut says that nothing comes through between two hosts. Where one direction is cut, a connection
// gets no acknowledgements.
func (w *Ways) cut(a, b *Host) bool { return w.n.Blocked(a, b) || w.n.Blocked(b, a) }

func (w *Ways) connect(from, to *station) *wire {
	c := &wire{number: links.Conn(len(w.wires) + 1)}
	c.sides[0].station, c.sides[1].station = from, to
	w.wires, w.stand = append(w.wires, c), append(w.stand, c)
	return c
}

// hangUp closes a wire from one side. What that side has sent still comes. With hears it goes on to
// listen until the other side has closed, too.
func (w *Ways) hangUp(c *wire, i int, hears bool) {
	s, o := &c.sides[i], &c.sides[1-i]
	if s.closed = true; !hears {
		s.over = true
	}
	w.n.w.After(w.trail(s.station.host, o.station.host), Connecting, func() { w.notice(c, 1-i) })
}

// notice has a side find out that the other one has closed, unless a cut is between them: then it is
// silence that tells.
func (w *Ways) notice(c *wire, i int) {
	if !w.cut(c.sides[0].station.host, c.sides[1].station.host) {
		w.end(c, i)
	}
}

// end ends one side of a wire, and so the other one in time.
func (w *Ways) end(c *wire, i int) {
	s := &c.sides[i]
	if s.over {
		return
	}
	s.closed, s.over = true, true
	switch {
	case s.near != nil:
		s.station.after(0, func() { s.station.ended(s.near, c) })
	case i == 0:
		s.station.after(0, func() { s.station.failed(c.by, links.Cut) })
	}
	after := w.trail(s.station.host, c.sides[1-i].station.host)
	w.n.w.After(after, Connecting, func() { w.notice(c, 1-i) })
}

// breakOff ends a wire on which something damaged has come.
func (w *Ways) breakOff(number uint32) {
	c := w.wires[number-1]
	w.end(c, 0)
	w.end(c, 1)
}

// leaves closes all wires of a host whose process ends.
func (w *Ways) leaves(h *Host) {
	for _, c := range w.stand {
		if i := c.sideOf(h); c.sides[i].station == h.station && !c.sides[i].over {
			w.hangUp(c, i, false)
		}
	}
}

// beat looks at all wires, as often as there are pings on them.
func (w *Ways) beat() {
	now := w.n.w.now
	stand := w.stand[:0]
	for _, c := range w.stand {
		a, b := &c.sides[0], &c.sides[1]
		if (a.over || !a.station.lives()) && (b.over || !b.station.lives()) {
			continue
		}
		stand = append(stand, c)
		if w.silent(c) {
			if c.silent == 0 {
				c.silent = now
			}
			if now-c.silent >= int64(lineSilence) {
				w.end(c, 0)
				w.end(c, 1)
			}
			continue
		}
		c.silent = 0
		switch gone := a.gone() || b.gone(); {
		case gone && c.stale: // one machine knows nothing of the connection, and says so
			w.end(c, 0)
			w.end(c, 1)
		case !gone && a.near != nil && b.near != nil && b.near.link.Sends() == c.number:
			a.near.link.Borrowed(a.station.now())
		default:
			c.stale = gone
		}
	}
	clear(w.stand[len(stand):])
	w.stand = stand
	w.n.w.After(pingPause, Connecting, w.beat)
}

// silent says that nothing comes through a wire now.
func (w *Ways) silent(c *wire) bool {
	a, b := c.sides[0].station.host, c.sides[1].station.host
	return w.cut(a, b) || w.swallows(c) || a.paused || b.paused || a.dark || b.dark
}

func (w *Ways) swallows(c *wire) bool {
	return w.turned[c.sides[0].station.host.index][c.sides[1].station.host.index] == Swallowed
}

// carries says whether a message comes to a host by the wire on which it was sent.
func (w *Ways) carries(e *event) bool {
	if e.stray {
		return false // it belongs to no connection
	}
	c := w.wires[e.conn-1]
	to := &c.sides[c.sideOf(e.host)]
	if to.over || to.near == nil || to.station != e.host.station || w.swallows(c) {
		return false
	}
	if to == &c.sides[0] {
		to.near.link.Borrowed(to.station.now())
	}
	return true
}
