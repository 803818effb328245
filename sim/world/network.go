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
	w       *World
	links   [][]link // from, to
	chance  *prng.Source
	byID    map[uint64]*Host // looked up, never ranged
	noise   *prng.Source
	strays  strays
	ends    *prng.Source // draws when hosts notice that a process has ended; nil: they don't
	ways    *Ways        // nil: messages find a host by its id
	arrives int64        // see Arrives
}

type link struct {
	weather  Weather
	blocked  int      // how many partitions cut it now
	last     [3]int64 // when the last message of each class arrives; a later one comes after it, unless it is reordered
	bulkFree int64    // when the link has room for the next bulk message
	noise    int      // permille of messages of which bits flip on their way
	drag     [3]int64 // how much later messages of each class come
	mended   int64    // when the last partition ended that cut it
	conn     uint32   // counts the connections that have ended: what was under way on them is lost
}

func newNet(w *World) *Net {
	return &Net{w: w, chance: w.Stream("network"), noise: w.Stream("noise"), strays: strays{chance: w.Stream("strays")}, byID: make(map[uint64]*Host)}
}

func (n *Net) grow(h *Host) {
	n.byID[h.id] = h
	for i := range n.links {
		n.links[i] = append(n.links[i], link{})
	}
	n.links = append(n.links, make([]link, len(n.w.hosts)))
	if n.ways != nil {
		n.ways.grow()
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
func (n *Net) SetNoise(from, to *Host, permille int) { n.links[from.index][to.index].noise = permille }

// SetDrag has the messages of one class that go in one direction between two hosts come later than others.
func (n *Net) SetDrag(from, to *Host, class port.Class, by time.Duration) {
	n.links[from.index][to.index].drag[class] = int64(by)
}

// Block cuts one direction between two hosts, and Unblock mends it. What arrives while it is cut is lost. A link that was cut twice is mended by
// the second Unblock.
func (n *Net) Block(from, to *Host) { n.links[from.index][to.index].blocked++ }
func (n *Net) Unblock(from, to *Host) {
	l := &n.links[from.index][to.index]
	l.blocked--
	l.mended = n.w.now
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
	case d.host.station != nil:
		d.host.station.setPeers(peers)
	default:
		d.host.peers, d.host.named = append(d.host.peers[:0:0], peers...), true
	}
}

// ConnectedFor says for how long messages could have gone to a host and back.
func (d *Door) ConnectedFor(id port.MemberID) time.Duration {
	h, n := d.host, d.host.w.net
	if h.station != nil {
		return h.station.connectedFor(id)
	}
	o := n.byID[uint64(id)]
	if o == nil || !o.up || o.paused || n.Blocked(h, o) || n.Blocked(o, h) || !h.knows(uint64(id)) || !o.knows(h.id) {
		return 0
	}
	return time.Duration(h.w.now - max(h.unrest, o.unrest, n.links[h.index][o.index].mended, n.links[o.index][h.index].mended))
}

// SetFormats says what the host says in greetings.
func (d *Door) SetFormats(f port.Formats) {
	if d.epoch == d.host.epoch {
		d.host.says = f
		if d.host.station != nil {
			d.host.station.setFormats(f)
		}
	}
}

// heard is the greeting of another host's life.
type heard struct {
	epoch uint32
	says  port.Formats
}

// meet stands for the greetings on the connection that a message came by: the receiver is told of the sender's. A message of an earlier life of the sender
// came by a connection of that life. It says whether the receiver takes the message. Where one of the two does not read what the other may send, there is no
// connection: then the sender is told of the receiver's greeting, as whoever dials is.
func (n *Net) meet(e *event, to *Host) bool {
	if n.ways != nil {
		return true // they have greeted each other when they connected
	}
	src := n.byID[e.from]
	if e.epochFrom == src.epoch && src.up {
		to.hear(src)
	}
	reads, says := to.says.Reads.Known().Newest, src.says.Reads.Known().Newest
	if e.needs <= reads && to.says.Needs <= says {
		return true
	}
	n.w.Counts.Outdated++
	if src.up && src.member != nil && e.epochFrom == src.epoch {
		src.Do(0, Greeting, func() { src.hear(to) })
	}
	return false
}

// hear tells the host's member of another one's greeting, unless it was told already.
func (h *Host) hear(o *Host) {
	for len(h.heard) <= o.index {
		h.heard = append(h.heard, heard{})
	}
	if said := (heard{o.epoch, o.says}); h.heard[o.index] != said {
		h.heard[o.index] = said
		h.member.Greeted(port.MemberID(o.id), o.says)
	}
}

// knows says whether the host has been told of another one, or has heard of it in this life, and not that it was removed.
func (h *Host) knows(id uint64) bool {
	for i := range h.peers {
		if uint64(h.peers[i].ID) == id {
			return !h.peers[i].Removed
		}
	}
	return slices.Contains(h.guests, id)
}

// admits says whether the host listens to another one. It does not mind that nobody has told it of that one: as greetings say who calls, and from which cluster, it may be
// a member that is newer than what this one knows. The host can answer it from then on.
func (n *Net) admits(h *Host, e *event) bool {
	switch {
	case h.knows(e.from):
		return true
	case !h.named || e.stray:
		return false
	}
	if src := n.byID[e.from]; h.dismisses(e.from) {
		if e.epochFrom == src.epoch {
			src.dismissed(h)
		}
		return false
	}
	h.guests = append(h.guests, e.from)
	return true
}

// dismisses says whether the host was told that another one was removed.
func (h *Host) dismisses(id uint64) bool {
	return slices.ContainsFunc(h.peers, func(p port.Peer) bool { return uint64(p.ID) == id && p.Removed })
}

// dismissed tells the host's member that another one knows of its removal.
func (h *Host) dismissed(by *Host) {
	if h.up && h.member != nil {
		says := by.says // the dismissal is part of a handshake
		h.Do(0, Greeting, func() {
			h.member.Greeted(port.MemberID(by.id), says)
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
		if o != h && h.knows(o.id) && o.up && !o.paused && !n.Blocked(h, o) && !n.Blocked(o, h) && o.dismisses(h.id) {
			h.dismissed(o)
			return
		}
	}
}

// Send sends a message.
func (d *Door) Send(to port.MemberID, class port.Class, payload []byte) {
	h := d.host
	n := h.w.net
	n.arrives = 0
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
	var over *wire
	known := h.station == nil && h.knows(uint64(to))
	if h.station != nil {
		over = h.station.sends(to)
		known = over != nil
	}
	if dest == nil || dest == h || !known {
		h.w.Counts.Lost++
		return
	}
	l := &n.links[h.index][dest.index]
	n.chance = n.w.PlaceOf(n.chance, uint64(h.index)<<8|uint64(dest.index)<<4|uint64(class))
	e := event{kind: Message, host: dest, from: h.id, epochFrom: h.epoch, needs: h.says.Needs, payload: payload, sum: sum, conn: l.conn}
	if over != nil {
		e.conn = uint32(over.number)
	}
	lost, repeated := n.chance.Permille(l.weather.Loss), n.chance.Permille(l.weather.Repeat)
	if n.strays.permille > 0 {
		n.loseWay(e)
	}
	if l.blocked > 0 {
		h.w.Counts.Blocked++
		return
	}
	if lost {
		h.w.Counts.Lost++
	} else if at := n.arrival(l, class, len(payload)); l.noise == 0 || n.survives(&e, class, at) {
		n.arrives = at
		h.w.schedule(at, e)
	}
	if repeated {
		h.w.Counts.Repeated++
		h.w.schedule(h.w.now+int64(n.chance.Duration(l.weather.DelayLeast, l.weather.DelayTail)), e)
	}
}

// arrival picks when a message comes that is sent now.
func (n *Net) arrival(l *link, class port.Class, size int) int64 {
	wt := &l.weather
	at := n.w.now + int64(n.chance.Duration(wt.DelayLeast, wt.DelayMost))
	if n.chance.Permille(wt.Tail) {
		at += int64(n.chance.Duration(0, wt.DelayTail))
	}
	if class == port.Bulk && wt.BulkBytesPerSecond > 0 {
		l.bulkFree = max(l.bulkFree, n.w.now) + scale(int64(size), int64(time.Second), wt.BulkBytesPerSecond)
		at += l.bulkFree - n.w.now
	}
	at += l.drag[class]
	if !n.chance.Permille(wt.Reorder) {
		at = max(at, l.last[class])
		l.last[class] = at
	}
	return at
}

// follows has all messages from one host to another that are sent from now on come after that time.
func (n *Net) follows(from, to *Host, after time.Duration) {
	l := &n.links[from.index][to.index]
	for class := range l.last {
		l.last[class] = max(l.last[class], n.w.now+int64(after))
	}
}

// delivers says whether a message that arrives is handed over.
func (n *Net) delivers(e *event) bool {
	l := &n.links[n.byID[e.from].index][e.host.index]
	if n.ways != nil {
		return l.blocked == 0 && n.ways.carries(e)
	}
	current := l.conn
	if e.stray {
		current = n.strays.over
	}
	return l.blocked == 0 && e.conn == current && n.admits(e.host, e)
}
