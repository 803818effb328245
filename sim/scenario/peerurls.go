package scenario

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/world"
)

// minConnectionAge is how old a connection must be for its loss to trigger an immediate redial.
const minConnectionAge = 4 * time.Second

const (
	// electionDeadline is how soon restarted members must have a leader. An unanswered dial takes
	// two seconds, and only then do messages use the peer's connection. Split votes may need
	// several elections.
	electionDeadline = 20 * time.Second
	// peerURLUpdateTimeout is how soon a MemberUpdate must be acknowledged. An attempt may be lost,
	// and time out.
	peerURLUpdateTimeout = 30 * time.Second
)

// Travels checks peer connectivity after the faults. Members that can dial each other in only one
// direction must elect a leader. New peer URLs must not stop the cluster, even before members
// listen there.
func Travels(r *Run) {
	w := r.Faults.Ways
	if r.begin(w != nil && r.Setup.Turnover == 0 && r.Counts.Added+r.Counts.Removed == 0 &&
		len(r.Seats) > 1) {
		restartWithOneWayDials(r)
		w.OpenAll()
		relocate(r)
	}
}

// restartWithOneWayDials restarts all members while each pair can dial in only one direction. At
// first a minority may be unreachable.
func restartWithOneWayDials(r *Run) {
	w := r.Faults.Ways
	all := shuffled(r.Present(), w.Chance)
	unreachable := all[:w.Chance.Intn((len(all)+1)/2)]
	w.OpenAll()
	type link struct{ from, to *cluster.Seat }
	var openLater []link
	for i, a := range all {
		for j, b := range all[:i] {
			from, to := a, b
			if w.Chance.Permille(500) {
				from, to = b, a
			}
			w.Turn(from, to, fault.Shut[w.Chance.Intn(len(fault.Shut))])
			if j < len(unreachable) {
				w.Turn(to, from, fault.Shut[w.Chance.Intn(len(fault.Shut))])
				openLater = append(openLater, link{to, from})
			}
		}
	}
	flood := w.Chance.Permille(300)
	pause := w.Chance.Duration(time.Millisecond, 15*time.Millisecond)
	for _, s := range r.Seats {
		s.Restart(false)
		r.After(time.Second, func() {
			if flood {
				w.Crowd(s, 2000, pause)
			}
		})
	}
	if !r.Advance(r.World.Now()+electionDeadline, func() bool { return r.Leader() != nil }) {
		r.Failf("members that reach each other from one side have a leader", "all have restarted, %d of them unreachable, and %v later there is no leader: %s",
			len(unreachable), electionDeadline, r.Clients.Positions())
		return
	}
	for _, l := range openLater {
		w.Turn(l.from, l.to, world.Open)
	}
	Recover(r, "while each pair of members can dial in only one direction")
}

// relocate updates all members' peer URLs, and only then moves the members there. Sometimes the
// URLs are wrong, and the operator reverts them.
func relocate(r *Run) {
	w := r.Faults.Ways
	r.sleep(electionDeadline / 4) // until failed dials have been retried
	useWrongURLs := w.Chance.Permille(500)
	urls := make([]string, len(r.Seats))
	for i, s := range r.Seats {
		urls[i] = w.Address(s)
		if useWrongURLs {
			urls[i] = fmt.Sprintf("%s%d.simulated:2380", fault.WrongAddress, i)
		}
		w.Whose[urls[i]] = nil // no member listens there yet
		w.Mislead(urls[i])
		mustUpdatePeerURLs(r, s, []string{urls[i]})
	}
	Recover(r, "while no member listens at the new peer URLs")
	for i, s := range r.Seats {
		if r.Failure != nil {
			return
		}
		if useWrongURLs {
			mustUpdatePeerURLs(r, s, s.Peer.PeerURLs)
			continue
		}
		r.Story.Highlight("%s moves to %s", s.Name, urls[i])
		for _, url := range s.Peer.PeerURLs {
			w.Net.Lead(url, nil)
		}
		s.Peer.PeerURLs = []string{urls[i]}
		w.Place(s)
		s.Restart(false)
		Recover(r, "after a member has moved to its new address")
	}
}

// mustUpdatePeerURLs updates a member's peer URLs, or fails the run.
func mustUpdatePeerURLs(r *Run, s *cluster.Seat, urls []string) {
	w := r.Faults.Ways
	if r.Failure != nil {
		return
	}
	done := false
	var send func()
	send = func() {
		w.Announce(s, urls, func(ok bool) {
			if done = ok; !ok {
				r.World.After(200*time.Millisecond, world.Client, send)
			}
		})
	}
	send()
	if !r.Advance(r.World.Now()+peerURLUpdateTimeout, func() bool { return done }) {
		r.Failf("new addresses stop no cluster", "after %v, the update of the peer URLs of %s to %v is not acknowledged: %s",
			peerURLUpdateTimeout, s.Name, urls, r.Clients.Positions())
	}
}
