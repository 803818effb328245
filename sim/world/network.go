package world

import (
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/prng"
)

// Weather is what befalls messages on a link. Chances are in permille.
type Weather struct {
	Loss, Repeat, Reorder, Tail int
	DelayLeast, DelayMost       time.Duration
	DelayTail                   time.Duration // the longest delay of messages in the tail, and of repetitions
	BulkBytesPerSecond          int64         // how much a link takes of Bulk messages; others overtake them
}

// Net is the network: a link from each host to each other one, every direction on its own.
type Net struct {
	w           *World
	links       [][]link // from, to
	rng         *prng.Source
	byID        map[uint64]*Host // looked up, never ranged
	noiseRNG    *prng.Source
	strays      strayState
	exitRNG     *prng.Source // draws when hosts notice that a process has ended; nil: they don't
	ways        *Ways        // nil: messages find a host by its id
	lastArrival int64        // see Arrives
}

type link struct {
	weather        Weather
	blocked        int      // how many partitions cut it now
	lastArrival    [3]int64 // when the last message of each class arrives; a later one comes after it, unless it is reordered
	bulkFreeAt     int64    // when the link has room for the next bulk message
	corruptionRate int      // permille of messages of which bits flip on their way
	extraDelay     [3]int64 // how much later messages of each class come
	healedAt       int64    // when the last partition ended that cut it
	connEpoch      uint32   // counts the connections that have ended: what was under way on them is lost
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

// SetWeather gives all links the same weather.
func (n *Net) SetWeather(weather Weather) {
	for i := range n.links {
		for j := range n.links[i] {
			n.links[i][j].weather = weather
		}
	}
}

// SetLinkWeather gives one direction between two hosts its weather.
func (n *Net) SetLinkWeather(from, to *Host, weather Weather) {
	n.links[from.index][to.index].weather = weather
}

// SetNoise has bits flip in so many of a thousand messages that go in one direction between two hosts.
func (n *Net) SetNoise(from, to *Host, permille int) {
	n.links[from.index][to.index].corruptionRate = permille
}

// SetDrag has the messages of one class that go in one direction between two hosts come later than others.
func (n *Net) SetDrag(from, to *Host, class port.Class, delay time.Duration) {
	n.links[from.index][to.index].extraDelay[class] = int64(delay)
}

// Block cuts one direction between two hosts, and Unblock mends it. What arrives while it is cut is lost. A link that was cut twice is mended by
// the second Unblock.
func (n *Net) Block(from, to *Host) { n.links[from.index][to.index].blocked++ }
func (n *Net) Unblock(from, to *Host) {
	l := &n.links[from.index][to.index]
	l.blocked--
	l.healedAt = n.w.now
}

// Blocked says whether one direction between two hosts is cut.
func (n *Net) Blocked(from, to *Host) bool { return n.links[from.index][to.index].blocked > 0 }

// Door is the network as a host sees it in one life.
type Door struct {
	host  *Host
	epoch uint32
}

// SetPeers says whom the host talks to and listens to.
func (d *Door) SetPeers(peers []port.Peer) {
	switch {
	case d.epoch != d.host.epoch:
	case d.host.transport != nil:
		d.host.transport.setPeers(peers)
	default:
		d.host.peers, d.host.peersSet = append(d.host.peers[:0:0], peers...), true
	}
}

// ConnectedFor says for how long messages could have gone to a host and back.
func (d *Door) ConnectedFor(id port.MemberID) time.Duration {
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

// SetFormats says what the host says in greetings.
func (d *Door) SetFormats(f port.Formats) {
	if d.epoch == d.host.epoch {
		d.host.formats = f
		if d.host.transport != nil {
			d.host.transport.setFormats(f)
		}
	}
}

// seenGreeting is the greeting of another host's life.
type seenGreeting struct {
	epoch   uint32
	formats port.Formats
}

// exchangeGreetings stands for the greetings on the connection that a message came by: the receiver is told of the sender's. A message of an earlier life of the sender
// came by a connection of that life. It says whether the receiver takes the message. Where one of the two does not read what the other may send, there is no
// connection: then the sender is told of the receiver's greeting, as whoever dials is.
func (n *Net) exchangeGreetings(e *event, to *Host) bool {
	if n.ways != nil {
		return true // they have greeted each other when they connected
	}
	src := n.byID[e.from]
	if e.senderEpoch == src.epoch && src.up {
		to.receiveGreeting(src)
	}
	receiverReads, senderReads := to.formats.Reads.Known().Newest, src.formats.Reads.Known().Newest
	if e.needs <= receiverReads && to.formats.Needs <= senderReads {
		return true
	}
	n.w.Counts.Outdated++
	if src.up && src.member != nil && e.senderEpoch == src.epoch {
		src.Do(0, Greeting, func() { src.receiveGreeting(to) })
	}
	return false
}

// receiveGreeting tells the host's member of another one's greeting, unless it was told already.
func (h *Host) receiveGreeting(o *Host) {
	for len(h.greetings) <= o.index {
		h.greetings = append(h.greetings, seenGreeting{})
	}
	if greeting := (seenGreeting{o.epoch, o.formats}); h.greetings[o.index] != greeting {
		h.greetings[o.index] = greeting
		h.member.Greeted(port.MemberID(o.id), o.formats)
	}
}

// knows says whether the host has been told of another one, or has heard of it in this life, and not that it was removed.
func (h *Host) knows(id uint64) bool {
	for i := range h.peers {
		if uint64(h.peers[i].ID) == id {
			return !h.peers[i].Removed
		}
	}
	return slices.Contains(h.unlistedPeers, id)
}

// accept says whether the host listens to another one. It does not mind that nobody has told it of that one: as greetings say who calls, and from which cluster, it may be
// a member that is newer than what this one knows. The host can answer it from then on.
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

// knowsRemoved says whether the host was told that another one was removed.
func (h *Host) knowsRemoved(id uint64) bool {
	return slices.ContainsFunc(h.peers, func(p port.Peer) bool { return uint64(p.ID) == id && p.Removed })
}

// notifyDismissed tells the host's member that another one knows of its removal.
func (h *Host) notifyDismissed(by *Host) {
	if h.up && h.member != nil {
		formats := by.formats // the dismissal is part of a handshake
		h.Do(0, Greeting, func() {
			h.member.Greeted(port.MemberID(by.id), formats)
			h.member.Dismissed(port.MemberID(by.id))
		})
	}
}

// Call has a host connect to all whom it knows. Members do that all the time, also where they have nothing to say. So one that was removed is told.
func (n *Net) Call(h *Host) {
	if n.ways != nil {
		return // it does so by itself
	}
	for _, o := range n.w.hosts {
		if o != h && h.knows(o.id) && o.up && !o.paused && !n.Blocked(h, o) && !n.Blocked(o, h) && o.knowsRemoved(h.id) {
			h.notifyDismissed(o)
			return
		}
	}
}

// Send sends a message.
func (d *Door) Send(to port.MemberID, class port.Class, payload []byte) {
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
	n.rng = n.w.PlaceOf(n.rng, uint64(h.index)<<8|uint64(dest.index)<<4|uint64(class))
	e := event{kind: Message, host: dest, from: h.id, senderEpoch: h.epoch, needs: h.formats.Needs, payload: payload, sum: sum, conn: l.connEpoch}
	if conn != nil {
		e.conn = uint32(conn.number)
	}
	lost, repeated := n.rng.Permille(l.weather.Loss), n.rng.Permille(l.weather.Repeat)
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
	if repeated {
		h.w.Counts.Repeated++
		h.w.schedule(h.w.now+int64(n.rng.Duration(l.weather.DelayLeast, l.weather.DelayTail)), e)
	}
}

// drawArrival picks when a message comes that is sent now.
func (n *Net) drawArrival(l *link, class port.Class, size int) int64 {
	weather := &l.weather
	at := n.w.now + int64(n.rng.Duration(weather.DelayLeast, weather.DelayMost))
	if n.rng.Permille(weather.Tail) {
		at += int64(n.rng.Duration(0, weather.DelayTail))
	}
	if class == port.Bulk && weather.BulkBytesPerSecond > 0 {
		l.bulkFreeAt = max(l.bulkFreeAt, n.w.now) + mulDiv(int64(size), int64(time.Second), weather.BulkBytesPerSecond)
		at += l.bulkFreeAt - n.w.now
	}
	at += l.extraDelay[class]
	if !n.rng.Permille(weather.Reorder) {
		at = max(at, l.lastArrival[class])
		l.lastArrival[class] = at
	}
	return at
}

// delayUntilAfter has all messages from one host to another that are sent from now on come after that time.
func (n *Net) delayUntilAfter(from, to *Host, d time.Duration) {
	l := &n.links[from.index][to.index]
	for class := range l.lastArrival {
		l.lastArrival[class] = max(l.lastArrival[class], n.w.now+int64(d))
	}
}

// shouldDeliver says whether a message that arrives is handed over.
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
