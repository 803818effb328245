package scenario

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/world"
)

// minConnectionAge is how long a connection must have stood for its end to be followed by an attempt
// to dial at once.
const minConnectionAge = 4 * time.Second

const (
	// electionDeadline is how soon members have a leader who have started anew. An attempt to dial takes
	// two seconds where nobody answers, and only then messages take the peer's connection. Some
	// elections follow, as votes may be divided.
	electionDeadline = 20 * time.Second
	// peerURLUpdateTimeout is how soon a change of addresses must be acknowledged. A request may be lost,
	// and time out.
	peerURLUpdateTimeout = 30 * time.Second
)

// Travels holds the cluster to what it promises of connections, when trouble is over: members that
// reach each other from one side only have a leader, and new addresses stop nobody, whether anybody
// listens there yet or not.
func Travels(r *Run) {
	w := r.Faults.Ways
	if r.begin(w != nil && r.Setup.Turnover == 0 && r.Counts.Added+r.Counts.Removed == 0 &&
		len(r.Seats) > 1) {
		restartWithOneWayDials(r)
		w.OpenAll()
		relocate(r)
	}
}

// restartWithOneWayDials has all members start anew where each two of them reach each other from one side. At
// first a minority may be out of reach.
func restartWithOneWayDials(r *Run) {
	w := r.Faults.Ways
	all := shuffled(r.Present(), w.Chance)
	unreachable := all[:w.Chance.Intn((len(all)+1)/2)]
	w.OpenAll()
	type link struct{ from, to *cluster.Seat }
	var later []link
	for i, a := range all {
		for j, b := range all[:i] {
			from, to := a, b
			if w.Chance.Permille(500) {
				from, to = b, a
			}
			w.Turn(from, to, fault.Shut[w.Chance.Intn(len(fault.Shut))])
			if j < len(unreachable) {
				w.Turn(to, from, fault.Shut[w.Chance.Intn(len(fault.Shut))])
				later = append(later, link{to, from})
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
		r.Failf("members that reach each other from one side have a leader", "all have started anew, %d of them out of reach, and %v later nobody leads: %s",
			len(unreachable), electionDeadline, r.Clients.Positions())
		return
	}
	for _, l := range later {
		w.Turn(l.from, l.to, world.Open)
	}
	Recover(r, "where each two members reach each other from one side only")
}

// relocate has an operator announce new addresses of all members, and only then move them there.
// Or the addresses are wrong, and the operator takes them back.
func relocate(r *Run) {
	w := r.Faults.Ways
	r.sleep(electionDeadline / 4) // until failed dials have been retried
	useWrongURLs := w.Chance.Permille(500)
	urls := make([]string, len(r.Seats))
	for i, s := range r.Seats {
		if urls[i] = w.Address(s); useWrongURLs {
			urls[i] = fmt.Sprintf("%s%d.simulated:2380", fault.WrongAddress, i)
		}
		w.Whose[urls[i]] = nil // nobody is there yet
		w.Mislead(urls[i])
		mustUpdatePeerURLs(r, s, []string{urls[i]})
	}
	Recover(r, "with nobody at the addresses that were announced")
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

// mustUpdatePeerURLs announces new addresses of a member, which has to succeed.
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
		r.Failf("new addresses stop no cluster", "%v after it was asked for, no change of the addresses of %s to %v is acknowledged: %s",
			peerURLUpdateTimeout, s.Name, urls, r.Clients.Positions())
	}
}
