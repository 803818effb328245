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

// Ways is what a run knows of its members' addresses.
type Ways struct {
	run      *Injector
	Net      *world.Ways
	Chance   *prng.Source
	operator client.Connection
	// Whose has the member that is to be at each address that was announced; nil: none yet. Looked
	// up, never ranged.
	Whose map[string]*cluster.Seat
	spots int // how many new addresses there were

}

// WrongAddress begins each address at which nobody ever listens.
const WrongAddress = "http://wrong"

// addWays has the members reach each other by addresses, where the set-up says so.
func addWays(r *Injector) {
	if !r.Setup.Ways {
		return
	}
	w := &Ways{run: r, Net: r.World.Net().UseWays(r.Setup.Node.ClusterID),
		Chance: r.World.Stream("ways"), Whose: map[string]*cluster.Seat{}}
	w.operator = client.Connection{Run: r.clients, ID: actor.StewardID + 1, Chance: r.World.Stream("operator of ways")}
	r.clients.ActAs(&w.operator, "operator of ways", client.RootUser)
	r.On.Seated.Add(w.Place)
	r.On.Reconfigured.Add(func(_ *cluster.Process, c cluster.Change) {
		if c.Newest {
			w.announced(c.Members)
		}
	})
	if r.Ways = w; r.Story.Telling {
		w.Net.Told = func(h *world.Host, peer port.MemberID, text string) {
			r.Story.Say("%s, on its way to %s, %s", r.Seats[h.Index()].Name, r.NameOf(peer), text)
		}
	}
}

// Place has the addresses of a new seat lead there.
func (w *Ways) Place(s *cluster.Seat) {
	for _, url := range s.Peer.PeerURLs {
		w.Whose[url] = s
		w.Net.Lead(url, s.Host)
	}
	s.Host.Advertise(s.Peer.PeerURLs)
}

// announced has new addresses lead to their members, at once or some time after they were
// announced.
func (w *Ways) announced(members []statemachine.MemberInfo) {
	for _, m := range members {
		for _, url := range m.PeerURLs {
			if _, known := w.Whose[url]; known || strings.HasPrefix(url, WrongAddress) {
				continue
			}
			for _, s := range w.run.Seats {
				if uint64(s.Peer.ID) == m.ID {
					w.Whose[url] = s
					w.leadLater(url, s)
				}
			}
		}
	}
}

func (w *Ways) leadLater(url string, s *cluster.Seat) {
	wait := w.Chance.Duration(0, 10*time.Second)
	w.Mislead(url)
	if w.Chance.Permille(300) || w.run.Healed {
		wait = 0
	}
	lead := func() {
		if w.Whose[url] == s { // else somebody has replaced it there since
			w.Net.Lead(url, s.Host)
		}
	}
	w.run.After(wait, lead)
}

// Mislead has an address lead nowhere, or to anybody.
func (w *Ways) Mislead(url string) {
	switch s := w.run.Seats[w.Chance.Intn(len(w.run.Seats))]; w.Chance.Intn(3) {
	case 0: // nobody knows the name
	case 1:
		w.Net.Lead(url, nil)
	case 2:
		w.Net.Lead(url, s.Host)
	}
}

// Shut are the kinds of ways that let nobody through, and leave alone what stands.
var Shut = []world.Way{world.Unknown, world.Refused, world.Filtered}

func newTurningWays(r *Injector) actions {
	if r.Ways == nil {
		return actions{}
	}
	return stateless(turnsWays)(r)
}

// turnsWays has ways turn for a while: between two members, or between one and all others. Now and
// then an operator announces new addresses, or strangers dial who say nothing.
func turnsWays(r *Injector, f *strike) bool {
	w, s := r.Ways, f.anybody("who")
	switch f.oneOf("kind", 6, 3, 1) {
	case 1:
		w.renames(s, f.yes("more", 500))
		return true
	case 2:
		n, pause := 1+f.below("strangers", 2000), f.time("each", time.Millisecond, 15*time.Millisecond)
		w.Crowd(s, n, pause)
		return true
	}
	other, all, back, d := f.anybody("other"), f.yes("all", 400), f.yes("back", 500), f.duration()
	way := world.Unknown + world.Way(f.below("way", 4))
	for _, o := range r.Seats {
		if o == s || !all && o != other {
			continue
		}
		a, b := s, o
		if back {
			a, b = o, s
		}
		r.Story.Highlight("%s cannot dial %s for %v", a.Name, b.Name, d)
		r.Effects.FailDials(w.Net, a.Host, b.Host, way).For(d)
	}
	return true
}

// Crowd has strangers dial a member who say nothing.
func (w *Ways) Crowd(s *cluster.Seat, strangers int, pause time.Duration) {
	w.run.Story.Highlight("%d idle connections flood %s's peer port, one every %v",
		strangers, s.Name, pause)
	s.Host.Crowd(strangers, pause)
}

// renames announces new addresses of a member: one more, or one in place of the others.
func (w *Ways) renames(s *cluster.Seat, more bool) {
	urls := []string{w.Address(s)}
	if more {
		urls = append(urls, s.Peer.PeerURLs...)
	}
	w.Announce(s, urls, func(bool) {})
}

// Address makes up one that no member has had.
func (w *Ways) Address(s *cluster.Seat) string {
	w.spots++
	return fmt.Sprintf("http://%s-%d.simulated:2380", s.Name, w.spots)
}

// Announce asks once for new addresses of a member.
func (w *Ways) Announce(s *cluster.Seat, urls []string, then func(ok bool)) {
	w.operator.Move()
	w.run.Story.Say("%s is asked to announce that %s is at %v", w.operator.At.Name, s.Name, urls)
	patience := w.run.Setup.RequestTimeout() + time.Second
	request := &pb.MemberUpdateRequest{ID: uint64(s.Peer.ID), PeerURLs: urls}
	w.operator.Invoke(patience, request, func(p client.Reply) {
		_, ok := p.Value.(*pb.MemberUpdateResponse)
		if !ok {
			w.run.Story.Say("the addresses of %s are not announced: %v", s.Name, p.Value)
		}
		then(ok)
	})
}

// OpenAll opens all ways.
func (w *Ways) OpenAll() {
	for _, a := range w.run.Seats {
		for _, b := range w.run.Seats {
			w.Net.Turn(a.Host, b.Host, world.Open)
		}
	}
}

// Turn opens or shuts the way from one member to another.
func (w *Ways) Turn(from, to *cluster.Seat, way world.Way) {
	w.run.Story.Say("the way from %s to %s is %v", from.Name, to.Name, way)
	w.Net.Turn(from.Host, to.Host, way)
}
