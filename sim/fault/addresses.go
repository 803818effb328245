package fault

import (
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/actor"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// Ways simulates the members' peer URLs, and the routes to them. Net is the routing table, and
// Chance its random source.
type Ways struct {
	injector *Injector
	Net      *world.Ways
	Chance   *prng.Source
	operator client.Connection
	// Whose maps each announced URL to its member, or to nil if it has none yet. It is never
	// iterated.
	Whose        map[string]*cluster.Seat
	newAddresses int // counts the calls of Address

}

// WrongAddress is the prefix of URLs at which no member ever listens.
const WrongAddress = "http://wrong"

// enableAddressing makes members dial each other by peer URL, if the setup enables that.
func enableAddressing(in *Injector) {
	if !in.Setup.Ways {
		return
	}
	w := &Ways{injector: in, Net: in.World.Net().UseWays(in.Setup.Node.ClusterID),
		Chance: in.World.Stream("ways"), Whose: map[string]*cluster.Seat{}}
	w.operator = client.Connection{Run: in.clients, ID: actor.StewardID + 1, Chance: in.World.Stream("operator of ways")}
	in.clients.ActAs(&w.operator, "operator of ways", client.RootUser)
	in.On.Seated.Add(w.Place)
	in.On.Reconfigured.Add(func(_ *cluster.Process, c cluster.Change) {
		if c.Newest {
			w.handleMembers(c.Members)
		}
	})
	in.Ways = w
	if in.Story.Telling {
		w.Net.Told = func(h *world.Host, peer port.MemberID, text string) {
			in.Story.Say("%s, connecting to %s, %s", in.Seats[h.Index()].Name, in.NameOf(peer), text)
		}
	}
}

// Place routes a member's peer URLs to its host.
func (w *Ways) Place(s *cluster.Seat) {
	for _, url := range s.Peer.PeerURLs {
		w.Whose[url] = s
		w.Net.Lead(url, s.Host)
	}
	s.Host.Advertise(s.Peer.PeerURLs)
}

// handleMembers routes newly announced peer URLs to their members, at once or after a delay.
func (w *Ways) handleMembers(members []statemachine.MemberInfo) {
	for _, m := range members {
		for _, url := range m.PeerURLs {
			if _, known := w.Whose[url]; known || strings.HasPrefix(url, WrongAddress) {
				continue
			}
			for _, s := range w.injector.Seats {
				if uint64(s.Peer.ID) == m.ID {
					w.Whose[url] = s
					w.routeLater(url, s)
				}
			}
		}
	}
}

func (w *Ways) routeLater(url string, s *cluster.Seat) {
	wait := w.Chance.Duration(0, 10*time.Second)
	w.Mislead(url)
	if w.Chance.Permille(300) || w.injector.Healed {
		wait = 0
	}
	route := func() {
		if w.Whose[url] == s { // otherwise another member has taken the URL
			w.Net.Lead(url, s.Host)
		}
	}
	w.injector.After(wait, route)
}

// Mislead makes a URL unresolvable, or routes it to a closed port or to a random member.
func (w *Ways) Mislead(url string) {
	switch s := w.injector.Seats[w.Chance.Intn(len(w.injector.Seats))]; w.Chance.Intn(3) {
	case 0: // the name does not resolve
	case 1:
		w.Net.Lead(url, nil)
	case 2:
		w.Net.Lead(url, s.Host)
	}
}

// Shut lists the route states that block new connections, and keep established ones.
var Shut = []world.Way{world.Unknown, world.Refused, world.Filtered}

func newDialFaults(in *Injector) actions {
	if in.Ways == nil {
		return actions{}
	}
	return stateless(injectDialFault)(in)
}

// injectDialFault makes dials fail for a while, between one member and one or all others. Sometimes
// it changes a member's peer URLs instead, or floods it with idle connections.
func injectDialFault(in *Injector, f *injection) bool {
	w, s := in.Ways, f.anyMember("who")
	switch f.weighted("kind", 6, 3, 1) {
	case 1:
		w.changePeerURLs(s, f.boolean("more", 500))
		return true
	case 2:
		n, pause := 1+f.intn("strangers", 2000), f.timeBetween("each", time.Millisecond, 15*time.Millisecond)
		w.Crowd(s, n, pause)
		return true
	}
	other, all, reversed, d := f.anyMember("other"), f.boolean("all", 400), f.boolean("back", 500), f.duration()
	state := world.Unknown + world.Way(f.intn("way", 4))
	for _, o := range in.Seats {
		if o == s || !all && o != other {
			continue
		}
		a, b := s, o
		if reversed {
			a, b = o, s
		}
		in.Story.Highlight("%s cannot dial %s for %v", a.Name, b.Name, d)
		in.Effects.FailDials(w.Net, a.Host, b.Host, state).For(d)
	}
	return true
}

// Crowd floods a member's peer port with idle connections.
func (w *Ways) Crowd(s *cluster.Seat, conns int, interval time.Duration) {
	w.injector.Story.Highlight("%d idle connections flood %s's peer port, one every %v",
		conns, s.Name, interval)
	s.Host.Crowd(conns, interval)
}

// changePeerURLs gives a member a new peer URL, in addition to its others or instead of them.
func (w *Ways) changePeerURLs(s *cluster.Seat, keepOld bool) {
	urls := []string{w.Address(s)}
	if keepOld {
		urls = append(urls, s.Peer.PeerURLs...)
	}
	w.Announce(s, urls, func(bool) {})
}

// Address returns an unused peer URL.
func (w *Ways) Address(s *cluster.Seat) string {
	w.newAddresses++
	return fmt.Sprintf("http://%s-%d.simulated:2380", s.Name, w.newAddresses)
}

// Announce sends one MemberUpdate request for a member's peer URLs.
func (w *Ways) Announce(s *cluster.Seat, urls []string, done func(ok bool)) {
	w.operator.Move()
	w.injector.Story.Say("%s is sent a request to set the peer URLs of %s to %v", w.operator.At.Name, s.Name, urls)
	timeout := w.injector.Setup.RequestTimeout() + time.Second
	request := &pb.MemberUpdateRequest{ID: uint64(s.Peer.ID), PeerURLs: urls}
	w.operator.Invoke(timeout, request, func(p client.Reply) {
		_, ok := p.Value.(*pb.MemberUpdateResponse)
		if !ok {
			w.injector.Story.Say("the peer URLs of %s are not updated: %v", s.Name, p.Value)
		}
		done(ok)
	})
}

// OpenAll unblocks all routes.
func (w *Ways) OpenAll() {
	for _, a := range w.injector.Seats {
		for _, b := range w.injector.Seats {
			w.Net.Turn(a.Host, b.Host, world.Open)
		}
	}
}

// Turn sets the state of the route from one member to another.
func (w *Ways) Turn(from, to *cluster.Seat, way world.Way) {
	w.injector.Story.Say("the route from %s to %s is %v", from.Name, to.Name, way)
	w.Net.Turn(from.Host, to.Host, way)
}
