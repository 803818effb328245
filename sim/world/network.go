package world

import (
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world/prng"
)

// LinkConditions describes a link's conditions. Loss, Repeat (duplication), Reorder and Tail (tail
// latency) are probabilities in permille. MinDelay and MaxDelay bound the normal latency.
type LinkConditions struct {
	Loss, Repeat, Reorder, Tail int
	MinDelay, MaxDelay          time.Duration
	DelayTail                   time.Duration // maximum tail latency, and delay of duplicates
	BulkBytesPerSecond          int64         // for Bulk messages; other classes overtake them
}

// Net is the network. It has an independent link for each ordered pair of hosts.
type Net struct {
	w           *World
	links       [][]link // indexed by sender, then receiver
	rng         *prng.Source
	byID        map[uint64]*Host // never iterated
	noiseRNG    *prng.Source
	strays      strayState
	exitRNG     *prng.Source // draws when peers notice an exit; nil if they never do
	ways        *Routes      // nil if messages are routed by member id
	lastArrival int64        // see Arrives
	lent        []byte       // see NetworkPort.Encode
}

type link struct {
	conditions     LinkConditions
	blocked        int      // number of partitions that cut the link
	lastArrival    [3]int64 // per class; later messages arrive after it, unless reordered
	bulkFreeAt     int64    // when the link can take the next bulk message
	corruptionRate int      // permille of messages with flipped bits
	extraDelay     [3]int64 // per class
	healedAt       int64    // when the last partition ended
	connEpoch      uint32   // counts connection resets, which drop the messages in flight
}

func newNet(w *World) *Net {
	return &Net{w: w, rng: w.Stream("network"), noiseRNG: w.Stream("noise"), strays: strayState{rng: w.Stream("strays")}, byID: make(map[uint64]*Host)}
}

func (n *Net) addHost(h *Host) {
	n.byID[h.id] = h
	for i := range n.links {
		n.links[i] = append(n.links[i], link{})
	}
	n.links = append(n.links, make([]link, len(n.w.hosts)))
	if n.ways != nil {
		n.ways.addHost()
	}
}

// SetConditions sets the conditions of all links.
func (n *Net) SetConditions(linkConditions LinkConditions) {
	for i := range n.links {
		for j := range n.links[i] {
			n.links[i][j].conditions = linkConditions
		}
	}
}

// SetConditionsOf sets the conditions of one directed link.
func (n *Net) SetConditionsOf(from, to *Host, linkConditions LinkConditions) {
	n.links[from.index][to.index].conditions = linkConditions
}

// SetNoise flips bits in the given permille of messages on a directed link.
func (n *Net) SetNoise(from, to *Host, permille int) {
	n.links[from.index][to.index].corruptionRate = permille
}

// SetLinkDelay adds a delay to one class of messages on a directed link.
func (n *Net) SetLinkDelay(from, to *Host, class port.Class, delay time.Duration) {
	n.links[from.index][to.index].extraDelay[class] = int64(delay)
}

// Block partitions a directed link, and Unblock heals it. Messages that arrive meanwhile are lost.
// Calls nest: each Block needs its own Unblock.
func (n *Net) Block(from, to *Host) { n.links[from.index][to.index].blocked++ }
func (n *Net) Unblock(from, to *Host) {
	l := &n.links[from.index][to.index]
	l.blocked--
	l.healedAt = n.w.now
}

// Blocked reports whether a directed link is partitioned.
func (n *Net) Blocked(from, to *Host) bool { return n.links[from.index][to.index].blocked > 0 }

// NetworkPort is the network port of one process. It implements port.Network.
type NetworkPort struct {
	host  *Host
	epoch uint32
}

// SetPeers sets the members that the host exchanges messages with.
func (d *NetworkPort) SetPeers(peers []port.Peer) {
	switch {
	case d.epoch != d.host.epoch:
	case d.host.transport != nil:
		d.host.transport.setPeers(peers)
	default:
		d.host.peers = append(d.host.peers[:0:0], peers...)
		d.host.peersSet = true
	}
}

// ConnectedFor returns how long a peer has been reachable in both directions.
func (d *NetworkPort) ConnectedFor(id port.MemberID) time.Duration {
	h, n := d.host, d.host.w.net
	if h.transport != nil {
		return h.transport.connectedFor(id)
	}
	o := n.byID[uint64(id)]
	if o == nil || !o.up || o.paused || n.Blocked(h, o) || n.Blocked(o, h) || !h.knows(uint64(id)) || !o.knows(h.id) {
		return 0
	}
	return time.Duration(h.w.now - max(h.lastDisturbed, o.lastDisturbed, n.links[h.index][o.index].healedAt, n.links[o.index][h.index].healedAt))
}

// SetFormats sets the format versions that the host announces in handshakes.
func (d *NetworkPort) SetFormats(f port.Formats) {
	if d.epoch == d.host.epoch {
		d.host.formats = f
		if d.host.transport != nil {
			d.host.transport.setFormats(f)
		}
	}
}

// seenHandshake is the handshake received from a peer's process.
type seenHandshake struct {
	epoch   uint32
	formats port.Formats
}

// exchangeHandshakes simulates the handshake of a message's connection, and reports whether the
// receiver accepts the message. The receiver gets the sender's handshake, unless the sending
// process has ended. If either side cannot read the other's format, there is no connection, and the
// sender gets the receiver's handshake, as a dialer would.
func (n *Net) exchangeHandshakes(e *event, to *Host) bool {
	if n.ways != nil {
		return true // the transports did the handshake
	}
	src := n.byID[e.from]
	if e.senderEpoch == src.epoch && src.up {
		to.receiveHandshake(src)
	}
	receiverReads, senderReads := to.formats.Reads.Newest, src.formats.Reads.Newest
	if e.needs <= receiverReads && to.formats.Needs <= senderReads {
		return true
	}
	n.w.Counts.Outdated++
	if src.up && src.member != nil && e.senderEpoch == src.epoch {
		src.Do(0, Handshake, func() { src.receiveHandshake(to) })
	}
	return false
}

// receiveHandshake passes o's handshake to the host's member, unless it already has it.
func (h *Host) receiveHandshake(o *Host) {
	for len(h.handshakes) <= o.index {
		h.handshakes = append(h.handshakes, seenHandshake{})
	}
	if handshake := (seenHandshake{o.epoch, o.formats}); h.handshakes[o.index] != handshake {
		h.handshakes[o.index] = handshake
		h.member.PeerConnected(port.MemberID(o.id), o.formats)
	}
}

// knows reports whether id is a listed peer that is not removed, or an unlisted one that has
// contacted this process.
func (h *Host) knows(id uint64) bool {
	for i := range h.peers {
		if uint64(h.peers[i].ID) == id {
			return !h.peers[i].Removed
		}
	}
	return slices.Contains(h.unlistedPeers, id)
}

// accept reports whether h accepts a message's sender. An unknown sender is accepted: its handshake
// names it and its cluster, and it may be a member that h has not learned of yet. h can then
// respond to it.
func (n *Net) accept(h *Host, e *event) bool {
	switch {
	case h.knows(e.from):
		return true
	case !h.peersSet || e.stray:
		return false
	}
	if src := n.byID[e.from]; h.knowsRemoved(e.from) {
		if e.senderEpoch == src.epoch {
			src.notifyDismissed(h)
		}
		return false
	}
	h.unlistedPeers = append(h.unlistedPeers, e.from)
	return true
}

// knowsRemoved reports whether the host's peer list marks id as removed.
func (h *Host) knowsRemoved(id uint64) bool {
	return slices.ContainsFunc(h.peers, func(p port.Peer) bool { return uint64(p.ID) == id && p.Removed })
}

// notifyDismissed notifies the host's member that a peer knows of its removal.
func (h *Host) notifyDismissed(by *Host) {
	if h.up && h.member != nil {
		formats := by.formats // the dismissal is part of a handshake
		h.Do(0, Handshake, func() {
			h.member.PeerConnected(port.MemberID(by.id), formats)
			h.member.ReportedRemoved(port.MemberID(by.id))
		})
	}
}

// Call makes a host dial all its peers, as members do even when idle. That is how a removed member
// learns of its removal.
func (n *Net) Call(h *Host) {
	if n.ways != nil {
		return // the transport dials by itself
	}
	for _, o := range n.w.hosts {
		if o != h && h.knows(o.id) && o.up && !o.paused && !n.Blocked(h, o) && !n.Blocked(o, h) && o.knowsRemoved(h.id) {
			h.notifyDismissed(o)
			return
		}
	}
}

// SendEncoded implements port.Network. A type that embeds the port and overrides Send must
// override this method too, with Encode.
func (d *NetworkPort) SendEncoded(
	to port.MemberID, class port.Class, size int, encode func([]byte) []byte,
) {
	d.Send(to, class, d.Encode(size, encode))
}

// Encode returns the message that encode appends to a lent buffer. Like the transport, it then
// recycles the buffer and lends it again, so a member that keeps it finds other bytes there.
func (d *NetworkPort) Encode(size int, encode func([]byte) []byte) []byte {
	n := d.host.w.net
	n.lent = slices.Grow(n.lent, size)
	buffer := n.lent[:size:size]
	message := slices.Clone(encode(buffer[:0]))
	mark.Recycle(buffer)
	return message
}

// Send sends a message.
func (d *NetworkPort) Send(to port.MemberID, class port.Class, payload []byte) {
	h := d.host
	n := h.w.net
	n.lastArrival = 0
	if d.epoch != h.epoch || !h.up || len(payload) > port.MaxMessageBytes {
		return
	}
	if payload == nil {
		payload = []byte{}
	}
	sum := xxhash.Sum64(payload)
	h.w.Counts.Messages++
	h.w.Counts.BytesSent += uint64(len(payload))
	h.w.Note(Sent, h.id, uint64(to), sum)
	dest := n.byID[uint64(to)]
	var conn *connection
	known := h.transport == nil && h.knows(uint64(to))
	if h.transport != nil {
		conn = h.transport.sendConn(to)
		known = conn != nil
	}
	if dest == nil || dest == h || !known {
		h.w.Counts.Lost++
		return
	}
	l := &n.links[h.index][dest.index]
	n.rng = n.w.SourceAt(n.rng, uint64(h.index)<<8|uint64(dest.index)<<4|uint64(class))
	e := event{kind: Message, host: dest, from: h.id, senderEpoch: h.epoch, needs: h.formats.Needs, payload: payload, sum: sum, conn: l.connEpoch}
	if conn != nil {
		e.conn = uint32(conn.number)
	}
	lost, duplicated := n.rng.Permille(l.conditions.Loss), n.rng.Permille(l.conditions.Repeat)
	if n.strays.permille > 0 {
		n.maybeSendStray(e)
	}
	if l.blocked > 0 {
		h.w.Counts.Blocked++
		return
	}
	if lost {
		h.w.Counts.Lost++
	} else if at := n.drawArrival(l, class, len(payload)); l.corruptionRate == 0 || n.applyNoise(&e, class, at) {
		n.lastArrival = at
		h.w.schedule(at, e)
	}
	if duplicated {
		h.w.Counts.Repeated++
		h.w.schedule(h.w.now+int64(n.rng.Duration(l.conditions.MinDelay, l.conditions.DelayTail)),
			e)
	}
}

// drawArrival returns the arrival time of a message that is sent now.
func (n *Net) drawArrival(l *link, class port.Class, size int) int64 {
	linkConditions := &l.conditions
	at := n.w.now + int64(n.rng.Duration(linkConditions.MinDelay, linkConditions.MaxDelay))
	if n.rng.Permille(linkConditions.Tail) {
		at += int64(n.rng.Duration(0, linkConditions.DelayTail))
	}
	if class == port.Bulk && linkConditions.BulkBytesPerSecond > 0 {
		l.bulkFreeAt = max(l.bulkFreeAt, n.w.now) + mulDiv(int64(size), int64(time.Second), linkConditions.BulkBytesPerSecond)
		at += l.bulkFreeAt - n.w.now
	}
	at += l.extraDelay[class]
	if !n.rng.Permille(linkConditions.Reorder) {
		at = max(at, l.lastArrival[class])
		l.lastArrival[class] = at
	}
	return at
}

// delayUntilAfter makes later messages on a directed link arrive no sooner than d from now.
func (n *Net) delayUntilAfter(from, to *Host, d time.Duration) {
	l := &n.links[from.index][to.index]
	for class := range l.lastArrival {
		l.lastArrival[class] = max(l.lastArrival[class], n.w.now+int64(d))
	}
}

// shouldDeliver reports whether an arriving message reaches the member.
func (n *Net) shouldDeliver(e *event) bool {
	l := &n.links[n.byID[e.from].index][e.host.index]
	if n.ways != nil {
		return l.blocked == 0 && n.ways.receive(e)
	}
	current := l.connEpoch
	if e.stray {
		current = n.strays.generation
	}
	return l.blocked == 0 && e.conn == current && n.accept(e.host, e)
}
