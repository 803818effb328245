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

// PeerConnectivity checks peer connectivity after the faults. Members that can dial each other in
// only one direction must elect a leader. New peer URLs must not stop the cluster, even before
// members listen there.
func PeerConnectivity(r *Run) {
	w := r.Faults.Routes
	if r.begin(w != nil && r.Setup.MembershipChangeInterval == 0 &&
		r.Counts.Added+r.Counts.Removed == 0 &&
		len(r.Replicas) > 1) {
		restartWithOneWayDials(r)
		w.OpenAll()
		relocate(r)
	}
}

// restartWithOneWayDials restarts all members while each pair can dial in only one direction. At
// first a minority may be unreachable.
func restartWithOneWayDials(r *Run) {
	w := r.Faults.Routes
	all := shuffled(r.Present(), w.Rand)
	unreachable := all[:w.Rand.Intn((len(all)+1)/2)]
	w.OpenAll()
	type link struct{ from, to *cluster.Replica }
	var openLater []link
	for i, a := range all {
		for j, b := range all[:i] {
			from, to := a, b
			if w.Rand.Permille(500) {
				from, to = b, a
			}
			w.SetRoute(from, to, fault.BlockingStates[w.Rand.Intn(len(fault.BlockingStates))])
			if j < len(unreachable) {
				w.SetRoute(to, from, fault.BlockingStates[w.Rand.Intn(len(fault.BlockingStates))])
				openLater = append(openLater, link{to, from})
			}
		}
	}
	flood := w.Rand.Permille(300)
	pause := w.Rand.Duration(time.Millisecond, 15*time.Millisecond)
	for _, s := range r.Replicas {
		s.Restart(false)
		r.After(time.Second, func() {
			if flood {
				w.FloodPeerPort(s, 2000, pause)
			}
		})
	}
	if !r.Advance(r.World.Now()+electionDeadline, func() bool { return r.Leader() != nil }) {
		r.Failf("members that reach each other from one side have a leader", "all have restarted, %d of them unreachable, and %v later there is no leader: %s",
			len(unreachable), electionDeadline, r.Clients.Positions())
		return
	}
	for _, l := range openLater {
		w.SetRoute(l.from, l.to, world.Open)
	}
	Recover(r, "while each pair of members can dial in only one direction")
}

// relocate updates all members' peer URLs, and only then moves the members there. Sometimes the
// URLs are wrong, and the operator reverts them.
func relocate(r *Run) {
	w := r.Faults.Routes
	r.sleep(electionDeadline / 4) // until failed dials have been retried
	useWrongURLs := w.Rand.Permille(500)
	urls := make([]string, len(r.Replicas))
	for i, s := range r.Replicas {
		urls[i] = w.Address(s)
		if useWrongURLs {
			urls[i] = fmt.Sprintf("%s%d.simulated:2380", fault.WrongAddress, i)
		}
		w.Whose[urls[i]] = nil // no member listens there yet
		w.Misroute(urls[i])
		mustUpdatePeerURLs(r, s, []string{urls[i]})
	}
	Recover(r, "while no member listens at the new peer URLs")
	for i, s := range r.Replicas {
		if r.Failure != nil {
			return
		}
		if useWrongURLs {
			mustUpdatePeerURLs(r, s, s.Peer.PeerURLs)
			continue
		}
		r.Story.Highlight("%s moves to %s", s.Name, urls[i])
		for _, url := range s.Peer.PeerURLs {
			w.Net.Resolve(url, nil)
		}
		s.Peer.PeerURLs = []string{urls[i]}
		w.Place(s)
		s.Restart(false)
		Recover(r, "after a member has moved to its new address")
	}
}

// mustUpdatePeerURLs updates a member's peer URLs, or fails the run.
func mustUpdatePeerURLs(r *Run, s *cluster.Replica, urls []string) {
	w := r.Faults.Routes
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
