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

	net       *Net
	rng       *prng.Source
	clusterID uint64
	// hostByURL has the host at each address. nil: a machine, but nobody who listens. Looked up, never
	// ranged.
	hostByURL map[string]*Host
	routes    [][]Way       // from, to
	conns     []*connection // all that ever were, by their numbers from 1 on
	active    []*connection // those that are not over on both sides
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
	dialTimeout    = 2 * time.Second
	silenceTimeout = 5 * time.Second
	pingInterval   = 500 * time.Millisecond
	backoffMin     = 10 * time.Millisecond
	backoffMax     = links.RedialPeriod
	// maxPendingHandshakes is far less than in production, so that few silent strangers fill a lobby.
	maxPendingHandshakes = 4
)

// UseWays has the hosts reach each other by addresses, as members of a cluster. It must be called
// before any of them begins a life.
func (n *Net) UseWays(cluster uint64) *Ways {
	n.ways = &Ways{net: n, rng: n.w.Stream("ways of the network"), clusterID: cluster,
		hostByURL: map[string]*Host{}}
	for range n.w.hosts {
		n.ways.addHost()
	}
	n.w.After(pingInterval, Connecting, n.ways.checkConns)
	return n.ways
}

func (w *Ways) addHost() {
	for i := range w.routes {
		w.routes[i] = append(w.routes[i], Open)
	}
	w.routes = append(w.routes, make([]Way, len(w.routes)+1))
}

// Lead has an address lead to a host from now on. nil: to a machine where nobody listens. An address
// of which nothing was said is a name that nobody knows.
func (w *Ways) Lead(url string, to *Host) { w.hostByURL[url] = to }

// Turn changes what befalls who dials from one host to another.
func (w *Ways) Turn(from, to *Host, way Way) { w.routes[from.index][to.index] = way }

// Turned returns what Turn has set.
func (w *Ways) Turned(from, to *Host) Way { return w.routes[from.index][to.index] }

// connection is a connection. Side 0 has dialled.
type connection struct {
	number      links.Conn
	ends        [2]connEnd
	attempt     *dialAttempt
	silentSince int64 // since when nothing comes through; 0: it does
	halfOpen    bool  // at the last beat, one side did not hold its end any more
}

// connEnd is one end of a wire.
type connEnd struct {
	transport   *transport
	peer        *remotePeer // whom the station takes the other side for; nil: it does not know yet
	formats     port.Formats
	writeClosed bool // it says nothing more
	readClosed  bool // it hears nothing more
}

// abandoned says that a side does not hold its end any more.
func (s *connEnd) abandoned() bool { return s.writeClosed || s.readClosed || !s.transport.running() }

// endOf returns the index of a host's side.
func (c *connection) endOf(h *Host) int {
	if c.ends[0].transport.host == h {
		return 0
	}
	return 1
}

// drawLatency draws how long a greeting takes from one host to another.
func (w *Ways) drawLatency(from, to *Host) time.Duration {
	weather := &w.net.links[from.index][to.index].weather
	return w.rng.Duration(weather.DelayLeast, weather.DelayMost)
}

// drawCloseLatency is hop for what comes after all messages that are under way.
func (w *Ways) drawCloseLatency(from, to *Host) time.Duration {
	delay := w.drawLatency(from, to)
	for _, last := range w.net.links[from.index][to.index].lastArrival {
		delay = max(delay, time.Duration(last-w.net.w.now)+1)
	}
	return delay
}

// partitioned says that nothing comes through between two hosts. Where one direction is cut, a connection
// gets no acknowledgements.
func (w *Ways) partitioned(a, b *Host) bool { return w.net.Blocked(a, b) || w.net.Blocked(b, a) }

func (w *Ways) connect(from, to *transport) *connection {
	c := &connection{number: links.Conn(len(w.conns) + 1)}
	c.ends[0].transport, c.ends[1].transport = from, to
	w.conns, w.active = append(w.conns, c), append(w.active, c)
	return c
}

// closeEnd closes a wire from one side. What that side has sent still comes. With hears it goes on to
// listen until the other side has closed, too.
func (w *Ways) closeEnd(c *connection, i int, keepReading bool) {
	s, o := &c.ends[i], &c.ends[1-i]
	if s.writeClosed = true; !keepReading {
		s.readClosed = true
	}
	w.net.w.After(w.drawCloseLatency(s.transport.host, o.transport.host), Connecting, func() { w.handleRemoteClose(c, 1-i) })
}

// handleRemoteClose has a side find out that the other one has closed, unless a cut is between them: then it is
// silence that tells.
func (w *Ways) handleRemoteClose(c *connection, i int) {
	if !w.partitioned(c.ends[0].transport.host, c.ends[1].transport.host) {
		w.terminate(c, i)
	}
}

// terminate ends one side of a wire, and so the other one in time.
func (w *Ways) terminate(c *connection, i int) {
	s := &c.ends[i]
	if s.readClosed {
		return
	}
	s.writeClosed, s.readClosed = true, true
	switch {
	case s.peer != nil:
		s.transport.after(0, func() { s.transport.handleConnClosed(s.peer, c) })
	case i == 0:
		s.transport.after(0, func() { s.transport.handleDialFailure(c.attempt, links.Cut) })
	}
	delay := w.drawCloseLatency(s.transport.host, c.ends[1-i].transport.host)
	w.net.w.After(delay, Connecting, func() { w.handleRemoteClose(c, 1-i) })
}

// resetConn ends a wire on which something damaged has come.
func (w *Ways) resetConn(number uint32) {
	c := w.conns[number-1]
	w.terminate(c, 0)
	w.terminate(c, 1)
}

// closeHostConns closes all wires of a host whose process ends.
func (w *Ways) closeHostConns(h *Host) {
	for _, c := range w.active {
		if i := c.endOf(h); c.ends[i].transport == h.transport && !c.ends[i].readClosed {
			w.closeEnd(c, i, false)
		}
	}
}

// checkConns looks at all wires, as often as there are pings on them.
func (w *Ways) checkConns() {
	now := w.net.w.now
	active := w.active[:0]
	for _, c := range w.active {
		a, b := &c.ends[0], &c.ends[1]
		if (a.readClosed || !a.transport.running()) && (b.readClosed || !b.transport.running()) {
			continue
		}
		active = append(active, c)
		if w.isSilent(c) {
			if c.silentSince == 0 {
				c.silentSince = now
			}
			if now-c.silentSince >= int64(silenceTimeout) {
				w.terminate(c, 0)
				w.terminate(c, 1)
			}
			continue
		}
		c.silentSince = 0
		switch abandoned := a.abandoned() || b.abandoned(); {
		case abandoned && c.halfOpen: // one machine knows nothing of the connection, and says so
			w.terminate(c, 0)
			w.terminate(c, 1)
		case !abandoned && a.peer != nil && b.peer != nil && b.peer.link.Sends() == c.number:
			a.peer.link.Borrowed(a.transport.now())
		default:
			c.halfOpen = abandoned
		}
	}
	clear(w.active[len(active):])
	w.active = active
	w.net.w.After(pingInterval, Connecting, w.checkConns)
}

// isSilent says that nothing comes through a wire now.
func (w *Ways) isSilent(c *connection) bool {
	a, b := c.ends[0].transport.host, c.ends[1].transport.host
	return w.partitioned(a, b) || w.isBlackholed(c) || a.paused || b.paused || a.poweredOff || b.poweredOff
}

func (w *Ways) isBlackholed(c *connection) bool {
	return w.routes[c.ends[0].transport.host.index][c.ends[1].transport.host.index] == Swallowed
}

// receive says whether a message comes to a host by the wire on which it was sent.
func (w *Ways) receive(e *event) bool {
	if e.stray {
		return false // it belongs to no connection
	}
	c := w.conns[e.conn-1]
	to := &c.ends[c.endOf(e.host)]
	if to.readClosed || to.peer == nil || to.transport != e.host.transport || w.isBlackholed(c) {
		return false
	}
	if to == &c.ends[0] {
		to.peer.link.Borrowed(to.transport.now())
	}
	return true
}
