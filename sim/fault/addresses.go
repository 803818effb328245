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
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Routes simulates the members' peer URLs, and the routes to them. Net is the routing table, and
// Rand its random source.
type Routes struct {
	injector *Injector
	Net      *world.Routes
	Rand     *prng.Source
	operator client.Connection
	// Whose maps each announced URL to its member, or to nil if it has none yet. It is never
	// iterated.
	Whose        map[string]*cluster.Replica
	newAddresses int // counts the calls of Address

}

// WrongAddress is the prefix of URLs at which no member ever listens.
const WrongAddress = "http://wrong"

// enableAddressing makes members dial each other by peer URL, if the setup enables that.
func enableAddressing(in *Injector) {
	if !in.Setup.DialByAddress {
		return
	}
	w := &Routes{injector: in, Net: in.World.Net().UseRoutes(in.Setup.Node.ClusterID),
		Rand: in.World.Stream("ways"), Whose: map[string]*cluster.Replica{}}
	w.operator = client.Connection{Run: in.clients, ID: actor.MembershipOperatorID + 1, Rand: in.World.Stream("operator of ways")}
	in.clients.ActAs(&w.operator, "operator of ways", client.RootUser)
	in.On.ReplicaAdded.Add(w.Place)
	in.On.Reconfigured.Add(func(_ *cluster.Process, c cluster.Change) {
		if c.Newest {
			w.handleMembers(c.Members)
		}
	})
	in.Routes = w
	if in.Story.Telling {
		w.Net.Told = func(h *world.Host, peer port.MemberID, text string) {
			in.Story.Say("%s, connecting to %s, %s", in.Replicas[h.Index()].Name, in.NameOf(peer), text)
		}
	}
}

// Place routes a member's peer URLs to its host.
func (w *Routes) Place(s *cluster.Replica) {
	for _, url := range s.Peer.PeerURLs {
		w.Whose[url] = s
		w.Net.Resolve(url, s.Host)
	}
	s.Host.Advertise(s.Peer.PeerURLs)
}

// handleMembers routes newly announced peer URLs to their members, at once or after a delay.
func (w *Routes) handleMembers(members []logentry.MemberInfo) {
	for _, m := range members {
		for _, url := range m.PeerURLs {
			if _, known := w.Whose[url]; known || strings.HasPrefix(url, WrongAddress) {
				continue
			}
			for _, s := range w.injector.Replicas {
				if uint64(s.Peer.ID) == m.ID {
					w.Whose[url] = s
					w.routeLater(url, s)
				}
			}
		}
	}
}

func (w *Routes) routeLater(url string, s *cluster.Replica) {
	wait := w.Rand.Duration(0, 10*time.Second)
	w.Misroute(url)
	if w.Rand.Permille(300) || w.injector.Healed {
		wait = 0
	}
	route := func() {
		if w.Whose[url] == s { // otherwise another member has taken the URL
			w.Net.Resolve(url, s.Host)
		}
	}
	w.injector.After(wait, route)
}

// Misroute makes a URL unresolvable, or routes it to a closed port or to a random member.
func (w *Routes) Misroute(url string) {
	switch s := w.injector.Replicas[w.Rand.Intn(len(w.injector.Replicas))]; w.Rand.Intn(3) {
	case 0: // the name does not resolve
	case 1:
		w.Net.Resolve(url, nil)
	case 2:
		w.Net.Resolve(url, s.Host)
	}
}

// BlockingStates lists the route states that block new connections, and keep established ones.
var BlockingStates = []world.RouteState{world.Unknown, world.Refused, world.Filtered}

func newDialFaults(in *Injector) actions {
	if in.Routes == nil {
		return actions{}
	}
	return stateless(injectDialFault)(in)
}

// injectDialFault makes dials fail for a while, between one member and one or all others. Sometimes
// it changes a member's peer URLs instead, or floods it with idle connections.
func injectDialFault(in *Injector, f *injection) bool {
	w, s := in.Routes, f.anyMember("who")
	switch f.weighted("kind", 6, 3, 1) {
	case 1:
		w.changePeerURLs(s, f.boolean("more", 500))
		return true
	case 2:
		n, pause := 1+f.intn("strangers", 2000), f.timeBetween("each", time.Millisecond, 15*time.Millisecond)
		w.FloodPeerPort(s, n, pause)
		return true
	}
	other, all, reversed, d := f.anyMember("other"), f.boolean("all", 400), f.boolean("back", 500), f.duration()
	state := world.Unknown + world.RouteState(f.intn("way", 4))
	for _, o := range in.Replicas {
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

// FloodPeerPort floods a member's peer port with idle connections.
func (w *Routes) FloodPeerPort(s *cluster.Replica, conns int, interval time.Duration) {
	w.injector.Story.Highlight("%d idle connections flood %s's peer port, one every %v",
		conns, s.Name, interval)
	s.Host.FloodPeerPort(conns, interval)
}

// changePeerURLs gives a member a new peer URL, in addition to its others or instead of them.
func (w *Routes) changePeerURLs(s *cluster.Replica, keepOld bool) {
	urls := []string{w.Address(s)}
	if keepOld {
		urls = append(urls, s.Peer.PeerURLs...)
	}
	w.Announce(s, urls, func(bool) {})
}

// Address returns an unused peer URL.
func (w *Routes) Address(s *cluster.Replica) string {
	w.newAddresses++
	return fmt.Sprintf("http://%s-%d.simulated:2380", s.Name, w.newAddresses)
}

// Announce sends one MemberUpdate request for a member's peer URLs.
func (w *Routes) Announce(s *cluster.Replica, urls []string, done func(ok bool)) {
	w.operator.SwitchEndpoint()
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
func (w *Routes) OpenAll() {
	for _, a := range w.injector.Replicas {
		for _, b := range w.injector.Replicas {
			w.Net.SetState(a.Host, b.Host, world.Open)
		}
	}
}

// SetRoute sets the state of the route from one member to another.
func (w *Routes) SetRoute(from, to *cluster.Replica, way world.RouteState) {
	w.injector.Story.Say("the route from %s to %s is %v", from.Name, to.Name, way)
	w.Net.SetState(from.Host, to.Host, way)
}
