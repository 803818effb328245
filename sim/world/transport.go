package world

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/detcd/detcd/node/links"
	"github.com/detcd/detcd/node/port"
)

// transport simulates netio/transport for one process. It dials, greets and accepts as package
// links directs.
type transport struct {
	ways     *Ways
	host     *Host
	epoch    uint32
	self     links.Self
	formats  port.Formats
	peersSet bool // the member has called SetPeers
	peers    *links.Peers
	lobby    links.Lobby[*connection]
	remotes  []*remotePeer
}

// remotePeer is a transport's state for one peer.
type remotePeer struct {
	id      port.MemberID
	link    *links.Link
	pollAt  int64 // time of the next poll, or 0
	dropped bool  // no longer tracked
}

func (w *Ways) newTransport(h *Host) *transport {
	s := &transport{ways: w, host: h, epoch: h.epoch}
	s.self = links.Self{ID: port.MemberID(h.id), Cluster: w.clusterID}
	s.peers = links.NewPeers(s.self)
	s.lobby.Size = maxPendingHandshakes
	return s
}

func (s *transport) running() bool { return s.host.up && s.host.epoch == s.epoch }

func (s *transport) now() port.Instant { return port.Instant(s.host.w.now) }

// after calls fn in this process, outside the member's turns.
func (s *transport) after(d time.Duration, fn func()) {
	w := s.host.w
	w.schedule(w.now+int64(d), event{kind: Connecting, host: s.host, epoch: s.epoch, fn: fn})
}

// notify calls fn with the member, in a separate turn.
func (s *transport) notify(fn func(Process)) {
	w := s.host.w
	deliver := func() { fn(s.host.member) }
	w.schedule(w.now, event{kind: Greeting, host: s.host, epoch: s.epoch, fn: deliver})
}

func (s *transport) logf(p *remotePeer, format string, args ...any) {
	if s.ways.Told != nil {
		s.ways.Told(s.host, p.id, fmt.Sprintf(format, args...))
	}
}

func (s *transport) findPeer(id port.MemberID) *remotePeer {
	for _, p := range s.remotes {
		if p.id == id {
			return p
		}
	}
	return nil
}

// setPeers adds, updates and drops peers as links.Peers directs.
func (s *transport) setPeers(list []port.Peer) {
	s.peersSet = true
	removed, current := s.peers.Set(list)
	for _, id := range removed {
		s.dropPeer(s.findPeer(id))
	}
	for _, q := range current {
		if p := s.findPeer(q.ID); p != nil {
			p.link.SetURLs(s.now(), slices.Clone(q.URLs))
			s.pollSoon(p)
		} else {
			s.addPeer(q.ID, q.URLs)
		}
	}
}

func (s *transport) addPeer(id port.MemberID, urls []string) *remotePeer {
	c := links.Config{BackoffMin: backoffMin, BackoffMax: backoffMax, Silence: silenceTimeout, Draw: s.ways.randInt63n}
	p := &remotePeer{id: id, link: links.New(c, s.now(), id, slices.Clone(urls))}
	s.remotes = append(s.remotes, p)
	s.pollSoon(p)
	return p
}

func (w *Ways) randInt63n(n int64) int64 { return w.rng.Between(0, n-1) }

// dropPeer closes all connections to a peer, and forgets it.
func (s *transport) dropPeer(p *remotePeer) {
	p.dropped = true
	s.remotes = slices.DeleteFunc(s.remotes, func(o *remotePeer) bool { return o == p })
	for _, c := range s.ways.active {
		if i := c.endOf(s.host); c.ends[i].peer == p && !c.ends[i].readClosed {
			s.ways.closeEnd(c, i, false)
		}
	}
}

// setFormats closes the connections whose remote end cannot read the new format.
func (s *transport) setFormats(f port.Formats) {
	s.formats = f
	for _, c := range s.ways.active {
		i := c.endOf(s.host)
		local, reads := &c.ends[i], c.ends[1-i].formats.Reads.Known()
		if local.transport == s && !local.readClosed && local.peer != nil && links.Readable(f, reads) != nil {
			s.ways.terminate(c, i)
		}
	}
}

// sendConn returns the connection for messages to a member, or nil.
func (s *transport) sendConn(to port.MemberID) *connection {
	p := s.findPeer(to)
	if p == nil || p.link.Sends() == 0 {
		return nil
	}
	c := s.ways.conns[p.link.Sends()-1]
	if c.ends[c.endOf(s.host)].writeClosed {
		return nil // the link will be notified shortly
	}
	return c
}

func (s *transport) connectedFor(id port.MemberID) time.Duration {
	if p := s.findPeer(id); p != nil {
		return p.link.ConnectedFor(s.now())
	}
	return 0
}

// pollSoon schedules an immediate poll.
func (s *transport) pollSoon(p *remotePeer) { s.pollAfter(p, 0) }

func (s *transport) pollAfter(p *remotePeer, wait time.Duration) {
	at := s.host.w.now + int64(wait)
	if p.pollAt > 0 && p.pollAt <= at {
		return
	}
	p.pollAt = at
	s.after(wait, func() {
		if p.pollAt == at {
			p.pollAt = 0
			s.poll(p)
		}
	})
}

// poll dials the peer if its link is ready to, or schedules the next poll.
func (s *transport) poll(p *remotePeer) {
	if p.dropped {
		return
	}
	url, wait, ok := p.link.Dial(s.now())
	switch {
	case ok:
		s.dial(p, url)
	case wait > 0:
		s.pollAfter(p, wait)
	}
}

type dialAttempt struct {
	peer *remotePeer
	url  string
	conn *connection
	done bool
}

// dial connects to the host at url, which may not be the intended peer.
func (s *transport) dial(p *remotePeer, url string) {
	w, a := s.ways, &dialAttempt{peer: p, url: url}
	fail := func(delay time.Duration, reason links.Failure) {
		s.after(delay, func() { s.handleDialFailure(a, reason) })
	}
	to, known := w.hostByURL[url]
	if !known {
		fail(w.rng.Duration(time.Millisecond, 20*time.Millisecond), links.NoWay)
		return
	}
	if to == nil {
		fail(w.rng.Duration(time.Millisecond, 20*time.Millisecond), links.NobodyListens)
		return
	}
	if to == s.host {
		fail(time.Millisecond, links.SomebodyElse)
		return
	}
	rtt := w.drawLatency(s.host, to) + w.drawLatency(to, s.host)
	way := w.routes[s.host.index][to.index]
	switch {
	case way == Unknown:
		fail(rtt, links.NoWay)
	case way == Filtered, w.partitioned(s.host, to):
		fail(dialTimeout, links.NoWay)
	case way == Refused:
		fail(rtt, links.NobodyListens)
	case way == Swallowed:
		fail(dialTimeout, links.Cut)
	case !to.up && (to.poweredOff || w.net.exitRNG == nil):
		fail(dialTimeout, links.NoWay)
	case !to.up:
		fail(rtt, links.NobodyListens)
	default:
		a.conn = w.connect(s, to.transport)
		a.conn.attempt = a
		fail(dialTimeout, links.Cut)
		greeting := s.self.Greet(p.id, links.Welcome, s.formats)
		a.conn.ends[0].formats = s.formats
		to.transport.after(rtt/2, func() { to.transport.accept(a, rtt, greeting) })
	}
}

// handleDialFailure reports a failed attempt to the link.
func (s *transport) handleDialFailure(a *dialAttempt, reason links.Failure) {
	if a.done {
		return
	}
	a.done = true
	if a.conn != nil && !a.conn.ends[0].readClosed {
		s.ways.closeEnd(a.conn, 0, false)
	}
	if a.peer.dropped {
		return
	}
	s.logf(a.peer, "fails to connect to %s: %v", a.url, reason)
	a.peer.link.Failed(s.now(), reason)
	s.applyLinkState(a.peer, 0)
}

// applyLinkState acts on a link's decisions. It follows every update of the link.
func (s *transport) applyLinkState(p *remotePeer, redundant links.Conn) {
	if redundant != 0 {
		c := s.ways.conns[redundant-1]
		if i := c.endOf(s.host); !c.ends[i].writeClosed {
			s.ways.closeEnd(c, i, true)
		}
	}
	if p.link.Gone() {
		s.notify(func(m Process) { m.Gone(p.id) })
	}
	s.poll(p)
}

// handleConnClosed reports a closed connection to the link.
func (s *transport) handleConnClosed(p *remotePeer, c *connection) {
	if p.dropped {
		return
	}
	s.logf(p, "has lost connection %d", c.number)
	p.link.Ended(s.now(), c.number)
	s.applyLinkState(p, 0)
	if c.ends[1].peer == p && !p.link.Calls() && s.peers.Dismiss(p.id) {
		s.dropPeer(p)
	}
}

// accept takes an incoming connection. Its greeting follows one round trip later.
func (s *transport) accept(a *dialAttempt, rtt time.Duration, g links.Greeting) {
	if a.conn.ends[0].abandoned() {
		return
	}
	if !s.peersSet || s.host.member == nil { // the member has not set its peers yet
		s.after(time.Millisecond, func() { s.accept(a, rtt, g) })
		return
	}
	n := &links.Newcomer[*connection]{Conn: a.conn, Host: "member " + strconv.FormatUint(uint64(g.From), 16)}
	if wait := s.enterLobby(n); wait > 0 {
		s.after(wait, func() { s.accept(a, rtt, g) })
		return
	}
	s.after(rtt, func() { s.handleGreeting(n, a, g) })
}

// enterLobby registers a pending handshake, which may evict another, or returns how long to wait.
func (s *transport) enterLobby(n *links.Newcomer[*connection]) (wait time.Duration) {
	victim, wait := s.lobby.Enter(s.now(), n)
	if victim != nil && victim.Conn != nil {
		s.ways.closeEnd(victim.Conn, 1, false)
	}
	return wait
}

// handleGreeting validates a greeting, and responds to it.
func (s *transport) handleGreeting(n *links.Newcomer[*connection], a *dialAttempt, g links.Greeting) {
	if evicted := s.lobby.Leave(n); evicted || a.conn.ends[0].abandoned() {
		return
	}
	verdict := s.peers.Judge(g, s.formats)
	if s.peers.Reports(verdict) {
		s.notify(func(m Process) { m.Greeted(g.From, g.Formats) })
	}
	response := s.self.Greet(g.From, verdict, s.formats)
	from := a.conn.ends[0].transport
	latency := s.ways.drawLatency(s.host, from.host)
	s.ways.net.delayUntilAfter(s.host, from.host, latency)
	from.after(latency, func() { from.handleGreetingResponse(a, response) })
	p := s.findPeer(g.From)
	if verdict == links.WhereAreYou && s.peers.Meet(g.From) {
		p, verdict = s.addPeer(g.From, from.host.urls), links.Welcome
	}
	if verdict != links.Welcome {
		a.conn.ends[1].writeClosed = true
		a.conn.ends[1].readClosed = true
		return
	}
	a.conn.ends[1].peer = p
	a.conn.ends[1].formats = s.formats
	s.applyLinkState(p, p.link.Accepted(s.now(), a.conn.number, g.Duplex()))
}

// handleGreetingResponse completes or fails a dial.
func (s *transport) handleGreetingResponse(a *dialAttempt, g links.Greeting) {
	if a.done {
		return
	}
	known, err := s.self.Answered(a.peer.id, g, s.formats)
	if known {
		s.notify(func(m Process) { m.Greeted(g.From, g.Formats) })
	}
	if known && g.Verdict == links.RemovedMember {
		s.notify(func(m Process) { m.Dismissed(g.From) })
	}
	var refusal *links.Refusal
	if errors.As(err, &refusal) {
		s.handleDialFailure(a, refusal.Why)
		return
	}
	if a.conn.ends[0].readClosed || a.peer.dropped {
		s.handleDialFailure(a, links.Cut)
		return
	}
	a.done = true
	a.conn.ends[0].peer = a.peer
	s.logf(a.peer, "has dialed %s: connection %d", a.url, a.conn.number)
	s.applyLinkState(a.peer, a.peer.link.Greeted(s.now(), a.conn.number, g.From))
}

// Crowd opens count connections to the host, one per interval, that never send a handshake.
func (h *Host) Crowd(count int, interval time.Duration) {
	if s := h.transport; s != nil && count > 0 && s.running() {
		n := &links.Newcomer[*connection]{Host: "a stranger"}
		if s.enterLobby(n) == 0 {
			s.after(dialTimeout, func() { s.lobby.Leave(n) })
		}
		s.after(interval, func() { h.Crowd(count-1, interval) })
	}
}
