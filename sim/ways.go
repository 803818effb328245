package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// In some runs the members reach each other as in production: by addresses, and by connections that
// one of two has dialled (world.Ways). There names lead nowhere, firewalls let nobody in, and
// operators announce addresses too early, or wrong ones.

// pickWays draws whether a run has ways, and how often they turn.
func (c *Setup) pickWays() {
	s := prng.New(c.Seed, "new connections from right ways")
	if !s.Permille(200) {
		return
	}
	c.Ways, c.Faults["way"] = true, s.Duration(2*time.Second, 15*time.Second)
	delete(c.Faults, "stray") // a connection belongs to one run of both its ends
	c.Lag = LagSetup{}        // it bounds how soon a member is level that has just come back
}

// ways is what a run knows of its members' addresses.
type ways struct {
	run      *Run
	net      *world.Ways
	chance   *prng.Source
	operator connection
	// whose has the member that is to be at each address that was announced; nil: none yet. Looked
	// up, never ranged.
	whose  map[string]*seat
	spots  int      // how many new addresses there were
	coming []func() // has announced addresses lead to their members
}

// wrongAddress begins each address at which nobody ever listens.
const wrongAddress = "http://wrong"

// addWays has the members reach each other by addresses, where the set-up says so.
func (r *Run) addWays() {
	if !r.setup.Ways {
		return
	}
	w := &ways{run: r, net: r.world.Net().UseWays(r.setup.Node.ClusterID),
		chance: r.world.Stream("ways"), whose: map[string]*seat{}}
	w.operator = connection{run: r, id: stewardID + 1, chance: r.world.Stream("operator of ways")}
	r.actAs(&w.operator, "operator of ways", rootUser)
	if r.ways = w; r.story.telling {
		w.net.Told = func(h *world.Host, peer port.MemberID, text string) {
			r.story.say("%s, on its way to %s, %s", r.seats[h.Index()].name, r.nameOf(peer), text)
		}
	}
}

// place has the addresses of a new seat lead there.
func (w *ways) place(s *seat) {
	if w == nil {
		return
	}
	for _, url := range s.peer.PeerURLs {
		w.whose[url] = s
		w.net.Lead(url, s.host)
	}
	s.host.Advertise(s.peer.PeerURLs)
}

// announced has new addresses lead to their members, at once or some time after they were
// announced.
func (w *ways) announced(members []statemachine.MemberInfo) {
	if w == nil {
		return
	}
	for _, m := range members {
		for _, url := range m.PeerURLs {
			if _, known := w.whose[url]; known || strings.HasPrefix(url, wrongAddress) {
				continue
			}
			for _, s := range w.run.seats {
				if uint64(s.peer.ID) == m.ID {
					w.whose[url] = s
					w.leadLater(url, s)
				}
			}
		}
	}
}

func (w *ways) leadLater(url string, s *seat) {
	wait := w.chance.Duration(0, 10*time.Second)
	w.mislead(url)
	if w.chance.Permille(300) || w.run.healed {
		wait = 0
	}
	lead := func() {
		if w.whose[url] == s { // else somebody has replaced it there since
			w.net.Lead(url, s.host)
		}
	}
	w.coming = append(w.coming, lead)
	w.run.faultAfter(wait, lead)
}

// mislead has an address lead nowhere, or to anybody.
func (w *ways) mislead(url string) {
	switch s := w.run.seats[w.chance.Intn(len(w.run.seats))]; w.chance.Intn(3) {
	case 0: // nobody knows the name
	case 1:
		w.net.Lead(url, nil)
	case 2:
		w.net.Lead(url, s.host)
	}
}

// shut are the kinds of ways that let nobody through, and leave alone what stands.
var shut = []world.Way{world.Unknown, world.Refused, world.Filtered}

func (r *Run) hasNoWays() bool { return r.ways == nil }

// turnsWays has ways turn for a while: between two members, or between one and all others. Now and
// then an operator announces new addresses, or strangers dial who say nothing.
func (r *Run) turnsWays(f *strike) bool {
	w, s := r.ways, f.anybody("who")
	switch f.kind("kind", 6, 3, 1) {
	case 1:
		w.renames(s, f.yes("more", 500))
		return true
	case 2:
		n, pause := 1+f.below("strangers", 2000), f.time("each", time.Millisecond, 15*time.Millisecond)
		w.crowd(s, n, pause)
		return true
	}
	other, all, back, d := f.anybody("other"), f.yes("all", 400), f.yes("back", 500), f.duration()
	way := world.Unknown + world.Way(f.below("way", 4))
	for _, o := range r.seats {
		if o == s || !all && o != other {
			continue
		}
		a, b := s, o
		if back {
			a, b = o, s
		}
		w.turn(a, b, way)
		r.faultAfter(d, func() {
			if !r.healed {
				w.net.Turn(a.host, b.host, world.Open)
			}
		})
	}
	return true
}

// crowd has strangers dial a member who say nothing.
func (w *ways) crowd(s *seat, strangers int, pause time.Duration) {
	w.run.story.say("%d strangers dial %s, one each %v, and say nothing", strangers, s.name, pause)
	s.host.Crowd(strangers, pause)
}

// renames announces new addresses of a member: one more, or one in place of the others.
func (w *ways) renames(s *seat, more bool) {
	urls := []string{w.address(s)}
	if more {
		urls = append(urls, s.peer.PeerURLs...)
	}
	w.announce(s, urls, func(bool) {})
}

func (w *ways) address(s *seat) string {
	w.spots++
	return fmt.Sprintf("http://%s-%d.simulated:2380", s.name, w.spots)
}

// announce asks once for new addresses of a member.
func (w *ways) announce(s *seat, urls []string, then func(ok bool)) {
	w.operator.move()
	w.run.story.say("%s is asked to announce that %s is at %v", w.operator.at.name, s.name, urls)
	patience := w.run.setup.Node.RequestTimeout + time.Second
	request := &pb.MemberUpdateRequest{ID: uint64(s.peer.ID), PeerURLs: urls}
	w.operator.visit(patience, request, func(p reply) {
		_, ok := p.value.(*pb.MemberUpdateResponse)
		if !ok {
			w.run.story.say("the addresses of %s are not announced: %v", s.name, p.value)
		}
		then(ok)
	})
}

// openAll opens all ways.
func (w *ways) openAll() {
	for _, a := range w.run.seats {
		for _, b := range w.run.seats {
			w.net.Turn(a.host, b.host, world.Open)
		}
	}
}

// halvesWays leaves ways as they are when trouble is over: all are open, or between two members at
// least that from one side. Where members come and go all are: who is removed has to call somebody
// who tells it.
func (r *Run) halvesWays() {
	w := r.ways
	w.openAll()
	for _, lead := range w.coming {
		lead()
	}
	for i, a := range w.run.seats {
		for _, b := range w.run.seats[:i] {
			way, kind := shut[w.chance.Intn(len(shut))], w.chance.Weighted([]int{1, 1, 1})
			if w.run.turnover != nil {
				continue
			}
			switch kind {
			case 1:
				w.turn(a, b, way)
			case 2:
				w.turn(b, a, way)
			}
		}
	}
}

// connectionsRest is how long a connection must have stood for its end to be followed by an attempt
// to dial at once.
const connectionsRest = 4 * time.Second

// rest waits until no connection is new.
func (w *ways) rest() {
	if w != nil {
		w.run.advance(w.run.world.Now()+connectionsRest, nil)
	}
}

func (w *ways) turn(from, to *seat, way world.Way) {
	w.run.story.say("the way from %s to %s is %v", from.name, to.name, way)
	w.net.Turn(from.host, to.host, way)
}

const (
	// leadWithin is how soon members have a leader who have started anew. An attempt to dial takes
	// two seconds where nobody answers, and only then messages take the peer's connection. Some
	// elections follow, as votes may be divided.
	leadWithin = 20 * time.Second
	// announceWithin is how soon a change of addresses must be acknowledged. A request may be lost,
	// and time out.
	announceWithin = 30 * time.Second
)

// travels holds the cluster to what it promises of connections, when trouble is over: members that
// reach each other from one side only have a leader, and new addresses stop nobody, whether anybody
// listens there yet or not.
func (r *Run) travels() {
	w := r.ways
	if w == nil || r.failure != nil {
		return
	}
	if r.turnover == nil && len(r.seats) > 1 {
		w.startOneWay()
		w.openAll()
		w.relocate()
	}
	w.openAll()
}

// startOneWay has all members start anew where each two of them reach each other from one side. At
// first a minority may be out of reach.
func (w *ways) startOneWay() {
	r := w.run
	all := slices.Clone(r.seats)
	w.chance.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	far := all[:w.chance.Intn((len(all)+1)/2)]
	w.openAll()
	type way struct{ from, to *seat }
	var later []way
	for i, a := range all {
		for j, b := range all[:i] {
			from, to := a, b
			if w.chance.Permille(500) {
				from, to = b, a
			}
			w.turn(from, to, shut[w.chance.Intn(len(shut))])
			if j < len(far) {
				w.turn(to, from, shut[w.chance.Intn(len(shut))])
				later = append(later, way{to, from})
			}
		}
	}
	crowds := w.chance.Permille(300)
	pause := w.chance.Duration(time.Millisecond, 15*time.Millisecond)
	for _, s := range r.seats {
		s.crash(false)
		s.bootSoon()
		r.world.After(time.Second, faultKind, func() {
			if crowds {
				w.crowd(s, 2000, pause)
			}
		})
	}
	if !r.advance(r.world.Now()+leadWithin, func() bool { return r.leader() != nil }) {
		r.fail(&Failure{Promise: "members that reach each other from one side have a leader",
			Story: fmt.Sprintf("all have started anew, %d of them out of reach, and %v later nobody leads: %s",
				len(far), leadWithin, r.positions())})
		return
	}
	for _, l := range later {
		w.turn(l.from, l.to, world.Open)
	}
	r.recovers("where each two members reach each other from one side only")
}

// relocate has an operator announce new addresses of all members, and only then move them there.
// Or the addresses are wrong, and the operator takes them back.
func (w *ways) relocate() {
	r := w.run
	r.advance(r.world.Now()+leadWithin/4, nil) // whoever could not dial does so now
	wrong := w.chance.Permille(500)
	urls := make([]string, len(r.seats))
	for i, s := range r.seats {
		if urls[i] = w.address(s); wrong {
			urls[i] = fmt.Sprintf("%s%d.simulated:2380", wrongAddress, i)
		}
		w.whose[urls[i]] = nil // nobody is there yet
		w.mislead(urls[i])
		w.mustAnnounce(s, []string{urls[i]})
	}
	r.recovers("with nobody at the addresses that were announced")
	for i, s := range r.seats {
		if r.failure != nil {
			return
		}
		if wrong {
			w.mustAnnounce(s, s.peer.PeerURLs)
			continue
		}
		r.story.say("%s moves to %s", s.name, urls[i])
		for _, url := range s.peer.PeerURLs {
			w.net.Lead(url, nil)
		}
		s.peer.PeerURLs = []string{urls[i]}
		w.place(s)
		s.crash(false)
		s.bootSoon()
		r.recovers("after a member has moved to its new address")
	}
}

// mustAnnounce announces new addresses of a member, which has to succeed.
func (w *ways) mustAnnounce(s *seat, urls []string) {
	r := w.run
	if r.failure != nil {
		return
	}
	done := false
	var ask func()
	ask = func() {
		w.announce(s, urls, func(ok bool) {
			if done = ok; !ok {
				r.world.After(200*time.Millisecond, clientKind, ask)
			}
		})
	}
	ask()
	if !r.advance(r.world.Now()+announceWithin, func() bool { return done }) {
		r.fail(&Failure{Promise: "new addresses stop no cluster",
			Story: fmt.Sprintf("%v after it was asked for, no change of the addresses of %s to %v is acknowledged: %s",
				announceWithin, s.name, urls, r.positions())})
	}
}
