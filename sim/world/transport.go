package world

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/links"
)

// transport simulates netio/transport for one process. Package links decides when it dials, and
// which handshakes it accepts.
type transport struct {
	ways     *Routes
	host     *Host
	epoch    uint32
	self     links.Self
	formats  port.Formats
	peersSet bool // the member has called SetPeers
	peers    *links.Peers
	lobby    links.PendingHandshakes[*connection]
	remotes  []*remotePeer
}

// remotePeer is a transport's state for one peer.
type remotePeer struct {
	id      port.MemberID
	link    *links.Link
	pollAt  int64 // time of the next poll, or 0
	dropped bool  // no longer tracked
}

func (w *Routes) newTransport(h *Host) *transport {
	t := &transport{ways: w, host: h, epoch: h.epoch}
	t.self = links.Self{ID: port.MemberID(h.id), Cluster: w.clusterID}
	t.peers = links.NewPeers(t.self)
	t.lobby.Size = maxPendingHandshakes
	return t
}

func (t *transport) running() bool { return t.host.up && t.host.epoch == t.epoch }

func (t *transport) now() port.Instant { return port.Instant(t.host.w.now) }

// after calls fn in this process, outside the member's turns.
func (t *transport) after(d time.Duration, fn func()) {
	w := t.host.w
	w.schedule(w.now+int64(d), event{kind: Connecting, host: t.host, epoch: t.epoch, fn: fn})
}

// notify calls fn with the member, in a separate turn.
func (t *transport) notify(fn func(Process)) {
	w := t.host.w
	deliver := func() { fn(t.host.member) }
	w.schedule(w.now, event{kind: Handshake, host: t.host, epoch: t.epoch, fn: deliver})
}

func (t *transport) logf(p *remotePeer, format string, args ...any) {
	if t.ways.Told != nil {
		t.ways.Told(t.host, p.id, fmt.Sprintf(format, args...))
	}
}

func (t *transport) findPeer(id port.MemberID) *remotePeer {
	for _, p := range t.remotes {
		if p.id == id {
			return p
		}
	}
	return nil
}

// setPeers adds, updates and drops peers as links.Peers directs.
func (t *transport) setPeers(list []port.Peer) {
	t.peersSet = true
	removed, current := t.peers.Set(list)
	for _, id := range removed {
		t.dropPeer(t.findPeer(id))
	}
	for _, peer := range current {
		if p := t.findPeer(peer.ID); p != nil {
			p.link.SetURLs(t.now(), slices.Clone(peer.URLs))
			t.pollSoon(p)
		} else {
			t.addPeer(peer.ID, peer.URLs)
		}
	}
}

func (t *transport) addPeer(id port.MemberID, urls []string) *remotePeer {
	c := links.Config{BackoffMin: backoffMin, BackoffMax: backoffMax, Silence: silenceTimeout, Rand: t.ways.randInt63n}
	p := &remotePeer{id: id, link: links.New(c, t.now(), id, slices.Clone(urls))}
	t.remotes = append(t.remotes, p)
	t.pollSoon(p)
	return p
}

func (w *Routes) randInt63n(n int64) int64 { return w.rng.Between(0, n-1) }

// dropPeer closes all connections to a peer, and forgets it.
func (t *transport) dropPeer(p *remotePeer) {
	p.dropped = true
	t.remotes = slices.DeleteFunc(t.remotes, func(o *remotePeer) bool { return o == p })
	for _, c := range t.ways.active {
		if i := c.endOf(t.host); c.ends[i].peer == p && !c.ends[i].readClosed {
			t.ways.closeEnd(c, i, false)
		}
	}
}

// setFormats closes the connections whose remote end cannot read the new format.
func (t *transport) setFormats(f port.Formats) {
	t.formats = f
	for _, c := range t.ways.active {
		i := c.endOf(t.host)
		local, remoteReads := &c.ends[i], c.ends[1-i].formats.Reads
		if local.transport == t && !local.readClosed && local.peer != nil && links.Readable(f, remoteReads) != nil {
			t.ways.terminate(c, i)
		}
	}
}

// sendConn returns the connection for messages to a member, or nil.
func (t *transport) sendConn(to port.MemberID) *connection {
	p := t.findPeer(to)
	if p == nil || p.link.SendConn() == 0 {
		return nil
	}
	c := t.ways.conns[p.link.SendConn()-1]
	if c.ends[c.endOf(t.host)].writeClosed {
		return nil // the link will be notified shortly
	}
	return c
}

func (t *transport) connectedFor(id port.MemberID) time.Duration {
	if p := t.findPeer(id); p != nil {
		return p.link.ConnectedFor(t.now())
	}
	return 0
}

// pollSoon schedules an immediate poll.
func (t *transport) pollSoon(p *remotePeer) { t.pollAfter(p, 0) }

func (t *transport) pollAfter(p *remotePeer, wait time.Duration) {
	at := t.host.w.now + int64(wait)
	if p.pollAt > 0 && p.pollAt <= at {
		return
	}
	p.pollAt = at
	t.after(wait, func() {
		if p.pollAt == at {
			p.pollAt = 0
			t.poll(p)
		}
	})
}

// poll dials the peer if its link is ready to, or schedules the next poll.
func (t *transport) poll(p *remotePeer) {
	if p.dropped {
		return
	}
	url, wait, ok := p.link.Dial(t.now())
	switch {
	case ok:
		t.dial(p, url)
	case wait > 0:
		t.pollAfter(p, wait)
	}
}

type dialAttempt struct {
	peer *remotePeer
	url  string
	conn *connection
	done bool
}

// dial connects to the host at url, which may not be the intended peer.
func (t *transport) dial(p *remotePeer, url string) {
	w, a := t.ways, &dialAttempt{peer: p, url: url}
	fail := func(delay time.Duration, reason links.Failure) {
		t.after(delay, func() { t.handleDialFailure(a, reason) })
	}
	to, known := w.hostByURL[url]
	if !known {
		fail(w.rng.Duration(time.Millisecond, 20*time.Millisecond), links.Unreachable)
		return
	}
	if to == nil {
		fail(w.rng.Duration(time.Millisecond, 20*time.Millisecond), links.ConnRefused)
		return
	}
	if to == t.host {
		fail(time.Millisecond, links.OtherMember)
		return
	}
	rtt := w.drawLatency(t.host, to) + w.drawLatency(to, t.host)
	route := w.routes[t.host.index][to.index]
	switch {
	case route == Unknown:
		fail(rtt, links.Unreachable)
	case route == Filtered, w.partitioned(t.host, to):
		fail(dialTimeout, links.Unreachable)
	case route == Refused:
		fail(rtt, links.ConnRefused)
	case route == Swallowed:
		fail(dialTimeout, links.Cut)
	case !to.up && (to.poweredOff || w.net.exitRNG == nil):
		fail(dialTimeout, links.Unreachable)
	case !to.up:
		fail(rtt, links.ConnRefused)
	default:
		a.conn = w.connect(t, to.transport)
		a.conn.attempt = a
		fail(dialTimeout, links.Cut)
		handshake := t.self.NewHandshake(p.id, links.Accepted, t.formats)
		a.conn.ends[0].formats = t.formats
		to.transport.after(rtt/2, func() { to.transport.accept(a, rtt, handshake) })
	}
}

// handleDialFailure reports a failed attempt to the link.
func (t *transport) handleDialFailure(a *dialAttempt, reason links.Failure) {
	if a.done {
		return
	}
	a.done = true
	if a.conn != nil && !a.conn.ends[0].readClosed {
		t.ways.closeEnd(a.conn, 0, false)
	}
	if a.peer.dropped {
		return
	}
	t.logf(a.peer, "fails to connect to %s: %v", a.url, reason)
	a.peer.link.Failed(t.now(), reason)
	t.applyLinkState(a.peer, 0)
}

// applyLinkState acts on a link's decisions. It follows every update of the link.
func (t *transport) applyLinkState(p *remotePeer, redundant links.Conn) {
	if redundant != 0 {
		c := t.ways.conns[redundant-1]
		if i := c.endOf(t.host); !c.ends[i].writeClosed {
			t.ways.closeEnd(c, i, true)
		}
	}
	if p.link.Gone() {
		t.notify(func(m Process) { m.Gone(p.id) })
	}
	t.poll(p)
}

// handleConnClosed reports a closed connection to the link.
func (t *transport) handleConnClosed(p *remotePeer, c *connection) {
	if p.dropped {
		return
	}
	t.logf(p, "has lost connection %d", c.number)
	p.link.Closed(t.now(), c.number)
	t.applyLinkState(p, 0)
	if c.ends[1].peer == p && !p.link.HasInbound() && t.peers.RemoveUnlisted(p.id) {
		t.dropPeer(p)
	}
}

// accept takes an incoming connection. Its handshake request follows one round trip later.
func (t *transport) accept(a *dialAttempt, rtt time.Duration, g links.Handshake) {
	if a.conn.ends[0].abandoned() {
		return
	}
	if !t.peersSet || t.host.member == nil { // the member has not set its peers yet
		t.after(time.Millisecond, func() { t.accept(a, rtt, g) })
		return
	}
	n := &links.PendingConn[*connection]{Conn: a.conn, Host: "member " + strconv.FormatUint(uint64(g.From), 16)}
	if wait := t.enterLobby(n); wait > 0 {
		t.after(wait, func() { t.accept(a, rtt, g) })
		return
	}
	t.after(rtt, func() { t.handleHandshake(n, a, g) })
}

// enterLobby registers a pending handshake, which may evict another, or returns how long to wait.
func (t *transport) enterLobby(n *links.PendingConn[*connection]) (wait time.Duration) {
	victim, wait := t.lobby.Enter(t.now(), n)
	if victim != nil && victim.Conn != nil {
		t.ways.closeEnd(victim.Conn, 1, false)
	}
	return wait
}

// handleHandshake validates a handshake request, and responds to it.
func (t *transport) handleHandshake(n *links.PendingConn[*connection], a *dialAttempt, g links.Handshake) {
	if evicted := t.lobby.Leave(n); evicted || a.conn.ends[0].abandoned() {
		return
	}
	verdict := t.peers.CheckHandshake(g, t.formats)
	if t.peers.ShouldNotify(verdict) {
		t.notify(func(m Process) { m.PeerConnected(g.From, g.Formats) })
	}
	response := t.self.NewHandshake(g.From, verdict, t.formats)
	from := a.conn.ends[0].transport
	latency := t.ways.drawLatency(t.host, from.host)
	t.ways.net.delayUntilAfter(t.host, from.host, latency)
	from.after(latency, func() { from.handleHandshakeResponse(a, response) })
	p := t.findPeer(g.From)
	if verdict == links.URLsRequested && t.peers.AddUnlisted(g.From) {
		p, verdict = t.addPeer(g.From, from.host.urls), links.Accepted
	}
	if verdict != links.Accepted {
		a.conn.ends[1].writeClosed = true
		a.conn.ends[1].readClosed = true
		return
	}
	a.conn.ends[1].peer = p
	a.conn.ends[1].formats = t.formats
	t.applyLinkState(p, p.link.Accepted(t.now(), a.conn.number))
}

// handleHandshakeResponse completes or fails a dial.
func (t *transport) handleHandshakeResponse(a *dialAttempt, g links.Handshake) {
	if a.done {
		return
	}
	fromPeer, err := t.self.CheckResponse(a.peer.id, g, t.formats)
	if fromPeer {
		t.notify(func(m Process) { m.PeerConnected(g.From, g.Formats) })
	}
	if fromPeer && g.Verdict == links.RemovedMember {
		t.notify(func(m Process) { m.ReportedRemoved(g.From) })
	}
	var refusal *links.Refusal
	if errors.As(err, &refusal) {
		t.handleDialFailure(a, refusal.Why)
		return
	}
	if a.conn.ends[0].readClosed || a.peer.dropped {
		t.handleDialFailure(a, links.Cut)
		return
	}
	a.done = true
	a.conn.ends[0].peer = a.peer
	t.logf(a.peer, "has dialed %s: connection %d", a.url, a.conn.number)
	t.applyLinkState(a.peer, a.peer.link.PeerConnected(t.now(), a.conn.number, g.From))
}

// FloodPeerPort opens count connections to the host, one per interval, that never send a handshake.
func (h *Host) FloodPeerPort(count int, interval time.Duration) {
	if t := h.transport; t != nil && count > 0 && t.running() {
		n := &links.PendingConn[*connection]{Host: "a stranger"}
		if t.enterLobby(n) == 0 {
			t.after(dialTimeout, func() { t.lobby.Leave(n) })
		}
		t.after(interval, func() { h.FloodPeerPort(count-1, interval) })
	}
}
