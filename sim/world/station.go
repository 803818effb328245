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

// station is what production's transport is to a member, in one life of its host: it dials, greets
// and listens as package links says.
type station struct {
	w       *Ways
	host    *Host
	epoch   uint32
	self    links.Self
	formats port.Formats
	named   bool // the member has said who the others are
	peers   *links.Peers
	lobby   links.Lobby[*wire]
	near    []*neighbour
}

// neighbour is another member, as a station knows it.
type neighbour struct {
	id   port.MemberID
	link *links.Link
	due  int64 // when look is called next; 0: it is not
	gone bool  // the station keeps up with it no more
}

func (w *Ways) open(h *Host) *station {
	s := &station{w: w, host: h, epoch: h.epoch}
	s.self = links.Self{ID: port.MemberID(h.id), Cluster: w.cluster}
	s.peers, s.lobby.Size = links.NewPeers(s.self), newcomersMost
	return s
}

func (s *station) lives() bool { return s.host.up && s.host.epoch == s.epoch }

func (s *station) now() port.Instant { return port.Instant(s.host.w.now) }

// after has fn called in this life, not in a turn of the member.
func (s *station) after(d time.Duration, fn func()) {
	w := s.host.w
	w.schedule(w.now+int64(d), event{kind: Connecting, host: s.host, epoch: s.epoch, fn: fn})
}

// tell has the member told something, in a turn of its own.
func (s *station) tell(fn func(Process)) {
	w := s.host.w
	told := func() { fn(s.host.member) }
	w.schedule(w.now, event{kind: Greeting, host: s.host, epoch: s.epoch, fn: told})
}

func (s *station) say(p *neighbour, format string, args ...any) {
	if s.w.Told != nil {
		s.w.Told(s.host, p.id, fmt.Sprintf(format, args...))
	}
}

func (s *station) find(id port.MemberID) *neighbour {
	for _, p := range s.near {
		if p.id == id {
			return p
		}
	}
	return nil
}

// setPeers does what links.Peers says.
func (s *station) setPeers(list []port.Peer) {
	s.named = true
	left, stay := s.peers.Set(list)
	for _, id := range left {
		s.drop(s.find(id))
	}
	for _, q := range stay {
		if p := s.find(q.ID); p != nil {
			p.link.SetURLs(s.now(), slices.Clone(q.URLs))
			s.lookSoon(p)
		} else {
			s.add(q.ID, q.URLs)
		}
	}
}

func (s *station) add(id port.MemberID, urls []string) *neighbour {
	c := links.Config{BackoffMin: backoffMin, BackoffMax: backoffMax, Silence: lineSilence, Draw: s.w.draw}
	p := &neighbour{id: id, link: links.New(c, s.now(), id, slices.Clone(urls))}
	s.near = append(s.near, p)
	s.lookSoon(p)
	return p
}

func (w *Ways) draw(n int64) int64 { return w.chance.Between(0, n-1) }

// drop ends all connections with a neighbour, and keeps up with it no more.
func (s *station) drop(p *neighbour) {
	p.gone = true
	s.near = slices.DeleteFunc(s.near, func(o *neighbour) bool { return o == p })
	for _, c := range s.w.stand {
		if i := c.sideOf(s.host); c.sides[i].near == p && !c.sides[i].over {
			s.w.hangUp(c, i, false)
		}
	}
}

// setFormats ends the connections whose other ends do not read what the member may send from now on.
func (s *station) setFormats(f port.Formats) {
	s.formats = f
	for _, c := range s.w.stand {
		i := c.sideOf(s.host)
		mine, reads := &c.sides[i], c.sides[1-i].says.Reads.Known()
		if mine.station == s && !mine.over && mine.near != nil && links.Readable(f, reads) != nil {
			s.w.end(c, i)
		}
	}
}

// sends returns the wire that messages to a member go over; nil: there is none.
func (s *station) sends(to port.MemberID) *wire {
	p := s.find(to)
	if p == nil || p.link.Sends() == 0 {
		return nil
	}
	c := s.w.wires[p.link.Sends()-1]
	if c.sides[c.sideOf(s.host)].closed {
		return nil // the link is about to be told
	}
	return c
}

func (s *station) connectedFor(id port.MemberID) time.Duration {
	if p := s.find(id); p != nil {
		return p.link.ConnectedFor(s.now())
	}
	return 0
}

// lookSoon has the link asked once more what it wants.
func (s *station) lookSoon(p *neighbour) { s.lookAfter(p, 0) }

func (s *station) lookAfter(p *neighbour, wait time.Duration) {
	at := s.host.w.now + int64(wait)
	if p.due > 0 && p.due <= at {
		return
	}
	p.due = at
	s.after(wait, func() {
		if p.due == at {
			p.due = 0
			s.look(p)
		}
	})
}

// look does what a link wants to have done now.
func (s *station) look(p *neighbour) {
	if p.gone {
		return
	}
	url, wait, ok := p.link.Dial(s.now())
	switch {
	case ok:
		s.dial(p, url)
	case wait > 0:
		s.lookAfter(p, wait)
	}
}

// attempt is one to dial a neighbour.
type attempt struct {
	p    *neighbour
	url  string
	c    *wire
	over bool
}

// dial tries to reach whoever is at an address.
func (s *station) dial(p *neighbour, url string) {
	w, a := s.w, &attempt{p: p, url: url}
	fail := func(after time.Duration, why links.Failure) { s.after(after, func() { s.failed(a, why) }) }
	to, known := w.leads[url]
	if !known {
		fail(w.chance.Duration(time.Millisecond, 20*time.Millisecond), links.NoWay)
		return
	}
	if to == nil {
		fail(w.chance.Duration(time.Millisecond, 20*time.Millisecond), links.NobodyListens)
		return
	}
	if to == s.host {
		fail(time.Millisecond, links.SomebodyElse)
		return
	}
	trip := w.hop(s.host, to) + w.hop(to, s.host)
	way := w.turned[s.host.index][to.index]
	switch {
	case way == Unknown:
		fail(trip, links.NoWay)
	case way == Filtered, w.cut(s.host, to):
		fail(dialTimeout, links.NoWay)
	case way == Refused:
		fail(trip, links.NobodyListens)
	case way == Swallowed:
		fail(dialTimeout, links.Cut)
	case !to.up && (to.dark || w.n.ends == nil):
		fail(dialTimeout, links.NoWay)
	case !to.up:
		fail(trip, links.NobodyListens)
	default:
		a.c = w.connect(s, to.station)
		a.c.by = a
		fail(dialTimeout, links.Cut)
		greeting := s.self.Greet(p.id, links.Welcome, s.formats)
		a.c.sides[0].says = s.formats
		to.station.after(trip/2, func() { to.station.enter(a, trip, greeting) })
	}
}

// failed tells the link that an attempt has brought no connection.
func (s *station) failed(a *attempt, why links.Failure) {
	if a.over {
		return
	}
	a.over = true
	if a.c != nil && !a.c.sides[0].over {
		s.w.hangUp(a.c, 0, false)
	}
	if a.p.gone {
		return
	}
	s.say(a.p, "does not get through at %s: %v", a.url, why)
	a.p.link.Failed(s.now(), why)
	s.follow(a.p, 0)
}

// follow does what a link has decided, after anything that it was told.
func (s *station) follow(p *neighbour, superfluous links.Conn) {
	if superfluous != 0 {
		c := s.w.wires[superfluous-1]
		if i := c.sideOf(s.host); !c.sides[i].closed {
			s.w.hangUp(c, i, true)
		}
	}
	if p.link.Gone() {
		s.tell(func(m Process) { m.Gone(p.id) })
	}
	s.look(p)
}

// ended tells the link that a connection is over.
func (s *station) ended(p *neighbour, c *wire) {
	if p.gone {
		return
	}
	s.say(p, "has lost connection %d", c.number)
	p.link.Ended(s.now(), c.number)
	s.follow(p, 0)
	if c.sides[1].near == p && !p.link.Calls() && s.peers.Dismiss(p.id) {
		s.drop(p)
	}
}

// enter takes a connection in. Its greeting follows after one more trip.
func (s *station) enter(a *attempt, trip time.Duration, g links.Greeting) {
	if a.c.sides[0].gone() {
		return
	}
	if !s.named || s.host.member == nil { // the member is yet to say who the others are
		s.after(time.Millisecond, func() { s.enter(a, trip, g) })
		return
	}
	n := &links.Newcomer[*wire]{Conn: a.c, Host: "member " + strconv.FormatUint(uint64(g.From), 16)}
	if wait := s.makeRoom(n); wait > 0 {
		s.after(wait, func() { s.enter(a, trip, g) })
		return
	}
	s.after(trip, func() { s.hear(n, a, g) })
}

// makeRoom gives a newcomer a place, unless it has to wait.
func (s *station) makeRoom(n *links.Newcomer[*wire]) (wait time.Duration) {
	victim, wait := s.lobby.Enter(s.now(), n)
	if victim != nil && victim.Conn != nil {
		s.w.hangUp(victim.Conn, 1, false)
	}
	return wait
}

// hear judges a greeting, and answers it.
func (s *station) hear(n *links.Newcomer[*wire], a *attempt, g links.Greeting) {
	if thrown := s.lobby.Leave(n); thrown || a.c.sides[0].gone() {
		return
	}
	verdict := s.peers.Judge(g, s.formats)
	if s.peers.Reports(verdict) {
		s.tell(func(m Process) { m.Greeted(g.From, g.Formats) })
	}
	answer := s.self.Greet(g.From, verdict, s.formats)
	from := a.c.sides[0].station
	back := s.w.hop(s.host, from.host)
	s.w.n.follows(s.host, from.host, back)
	from.after(back, func() { from.answered(a, answer) })
	p := s.find(g.From)
	if verdict == links.WhereAreYou && s.peers.Meet(g.From) {
		p, verdict = s.add(g.From, from.host.urls), links.Welcome
	}
	if verdict != links.Welcome {
		a.c.sides[1].closed, a.c.sides[1].over = true, true
		return
	}
	a.c.sides[1].near, a.c.sides[1].says = p, s.formats
	s.follow(p, p.link.Accepted(s.now(), a.c.number, g.Duplex()))
}

// answered is told how a greeting was answered.
func (s *station) answered(a *attempt, g links.Greeting) {
	if a.over {
		return
	}
	known, err := s.self.Answered(a.p.id, g, s.formats)
	if known {
		s.tell(func(m Process) { m.Greeted(g.From, g.Formats) })
	}
	if known && g.Verdict == links.RemovedMember {
		s.tell(func(m Process) { m.Dismissed(g.From) })
	}
	var refusal *links.Refusal
	if errors.As(err, &refusal) {
		s.failed(a, refusal.Why)
		return
	}
	if a.c.sides[0].over || a.p.gone {
		s.failed(a, links.Cut)
		return
	}
	a.over = true
	a.c.sides[0].near = a.p
	s.say(a.p, "has dialled %s: connection %d", a.url, a.c.number)
	s.follow(a.p, a.p.link.Greeted(s.now(), a.c.number, g.From))
}

// Crowd has so many strangers dial the host, one each pause, and say nothing.
func (h *Host) Crowd(strangers int, pause time.Duration) {
	if s := h.station; s != nil && strangers > 0 && s.lives() {
		n := &links.Newcomer[*wire]{Host: "a stranger"}
		if s.makeRoom(n) == 0 {
			s.after(dialTimeout, func() { s.lobby.Leave(n) })
		}
		s.after(pause, func() { h.Crowd(strangers-1, pause) })
	}
}
