package world

import (
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/links"
	"github.com/detcd/detcd/sim/world/prng"
)

// Routes is a connection-level network, as in production: hosts have addresses, and a message
// travels on a connection that one side has dialed. Package links decides on dialing, admission and
// routing, as for netio/transport. Without Routes, messages are routed by member id.
//
// Loss and delay of messages are the same in both modes: see Net.
type Routes struct {
	// Told, if not nil, receives a description of each connection event. It must not affect the
	// run.
	Told func(h *Host, peer port.MemberID, text string)

	net       *Net
	rng       *prng.Source
	clusterID uint64
	// hostByURL maps an address to its host, or to nil if the machine has no listener. It is never
	// iterated.
	hostByURL map[string]*Host
	routes    [][]RouteState // indexed by dialer, then target
	conns     []*connection  // every connection ever made, indexed by number-1
	active    []*connection  // connections with an end still open
}

// RouteState is the outcome of a dial from one host to another. Only Swallowed affects established
// connections.
type RouteState uint8

// The outcomes of a dial.
const (
	Open      RouteState = iota
	Unknown              // the name does not resolve
	Refused              // the connection is refused
	Filtered             // no response, as with a firewall or an address behind NAT
	Swallowed            // connections succeed, but all data is dropped (a black hole)
)

var wayNames = [...]string{"open", "unresolvable", "refused", "filtered", "blackholed"}

func (w RouteState) String() string { return wayNames[w] }

// These values are those of netio/transport.
const (
	dialTimeout    = 2 * time.Second
	silenceTimeout = 5 * time.Second
	pingInterval   = 500 * time.Millisecond
	backoffMin     = 10 * time.Millisecond
	backoffMax     = links.RedialPeriod
	// maxPendingHandshakes is far below production's, so that a few silent connections reach it.
	maxPendingHandshakes = 4
)

// UseRoutes makes the hosts connect by address, as members of a cluster. It must be called before
// any host starts a process.
func (n *Net) UseRoutes(cluster uint64) *Routes {
	n.ways = &Routes{net: n, rng: n.w.Stream("ways of the network"), clusterID: cluster,
		hostByURL: map[string]*Host{}}
	for range n.w.hosts {
		n.ways.addHost()
	}
	n.w.After(pingInterval, Connecting, n.ways.checkConns)
	return n.ways
}

func (w *Routes) addHost() {
	for i := range w.routes {
		w.routes[i] = append(w.routes[i], Open)
	}
	w.routes = append(w.routes, make([]RouteState, len(w.routes)+1))
}

// Resolve resolves an address to a host, or with nil to a machine without a listener. Other
// addresses do not resolve.
func (w *Routes) Resolve(url string, to *Host) { w.hostByURL[url] = to }

// SetState sets the outcome of dials from one host to another.
func (w *Routes) SetState(from, to *Host, way RouteState) { w.routes[from.index][to.index] = way }

// State returns the outcome set by SetState.
func (w *Routes) State(from, to *Host) RouteState { return w.routes[from.index][to.index] }

// connection links two transports. End 0 is the dialer.
type connection struct {
	number      links.Conn
	ends        [2]connEnd
	attempt     *dialAttempt
	silentSince int64 // when data stopped flowing, or 0
	halfOpen    bool  // one end was abandoned at the last check
}

// connEnd is one end of a connection.
type connEnd struct {
	transport   *transport
	peer        *remotePeer // the remote member; nil before the handshake completes
	formats     port.Formats
	writeClosed bool
	readClosed  bool
}

// abandoned reports whether this end is closed or its process has ended.
func (e *connEnd) abandoned() bool { return e.writeClosed || e.readClosed || !e.transport.running() }

// endOf returns the index of a host's end.
func (c *connection) endOf(h *Host) int {
	if c.ends[0].transport.host == h {
		return 0
	}
	return 1
}

// drawLatency returns a random one-way latency for a handshake message.
func (w *Routes) drawLatency(from, to *Host) time.Duration {
	linkConditions := &w.net.links[from.index][to.index].conditions
	return w.rng.Duration(linkConditions.MinDelay, linkConditions.MaxDelay)
}

// drawCloseLatency is drawLatency for a close, which arrives after all messages in flight.
func (w *Routes) drawCloseLatency(from, to *Host) time.Duration {
	delay := w.drawLatency(from, to)
	for _, last := range w.net.links[from.index][to.index].lastArrival {
		delay = max(delay, time.Duration(last-w.net.w.now)+1)
	}
	return delay
}

// partitioned reports whether either direction is blocked. One suffices, as TCP needs
// acknowledgements.
func (w *Routes) partitioned(a, b *Host) bool { return w.net.Blocked(a, b) || w.net.Blocked(b, a) }

func (w *Routes) connect(from, to *transport) *connection {
	c := &connection{number: links.Conn(len(w.conns) + 1)}
	c.ends[0].transport, c.ends[1].transport = from, to
	w.conns, w.active = append(w.conns, c), append(w.active, c)
	return c
}

// closeEnd closes one end of a connection. Data that it has sent still arrives. With keepReading,
// it reads until the other end closes too.
func (w *Routes) closeEnd(c *connection, i int, keepReading bool) {
	local, remote := &c.ends[i], &c.ends[1-i]
	local.writeClosed = true
	if !keepReading {
		local.readClosed = true
	}
	w.net.w.After(w.drawCloseLatency(local.transport.host, remote.transport.host), Connecting, func() { w.handleRemoteClose(c, 1-i) })
}

// handleRemoteClose terminates end i after the other end has closed. Across a partition, the
// silence timeout does that instead.
func (w *Routes) handleRemoteClose(c *connection, i int) {
	if !w.partitioned(c.ends[0].transport.host, c.ends[1].transport.host) {
		w.terminate(c, i)
	}
}

// terminate closes end i in both directions. The other end notices later.
func (w *Routes) terminate(c *connection, i int) {
	end := &c.ends[i]
	if end.readClosed {
		return
	}
	end.writeClosed = true
	end.readClosed = true
	switch {
	case end.peer != nil:
		end.transport.after(0, func() { end.transport.handleConnClosed(end.peer, c) })
	case i == 0:
		end.transport.after(0, func() { end.transport.handleDialFailure(c.attempt, links.Cut) })
	}
	delay := w.drawCloseLatency(end.transport.host, c.ends[1-i].transport.host)
	w.net.w.After(delay, Connecting, func() { w.handleRemoteClose(c, 1-i) })
}

// resetConn terminates a connection that has delivered a corrupt frame.
func (w *Routes) resetConn(number uint32) {
	c := w.conns[number-1]
	w.terminate(c, 0)
	w.terminate(c, 1)
}

// closeHostConns closes all connections of an exiting process.
func (w *Routes) closeHostConns(h *Host) {
	for _, c := range w.active {
		if i := c.endOf(h); c.ends[i].transport == h.transport && !c.ends[i].readClosed {
			w.closeEnd(c, i, false)
		}
	}
}

// checkConns simulates pings on all connections, and reschedules itself.
func (w *Routes) checkConns() {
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
		case abandoned && c.halfOpen: // the machine answers the ping with a reset
			w.terminate(c, 0)
			w.terminate(c, 1)
		case !abandoned && a.peer != nil && b.peer != nil && b.peer.link.SendConn() == c.number:
			a.peer.link.Borrowed(a.transport.now())
		default:
			c.halfOpen = abandoned
		}
	}
	clear(w.active[len(active):])
	w.active = active
	w.net.w.After(pingInterval, Connecting, w.checkConns)
}

// isSilent reports whether no data can pass a connection now.
func (w *Routes) isSilent(c *connection) bool {
	a, b := c.ends[0].transport.host, c.ends[1].transport.host
	return w.partitioned(a, b) || w.isBlackholed(c) || a.paused || b.paused || a.poweredOff || b.poweredOff
}

func (w *Routes) isBlackholed(c *connection) bool {
	return w.routes[c.ends[0].transport.host.index][c.ends[1].transport.host.index] == Swallowed
}

// receive reports whether a message's connection delivers it. It notifies the dialer's link of
// traffic from the acceptor.
func (w *Routes) receive(e *event) bool {
	if e.stray {
		return false // a stray has no connection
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
