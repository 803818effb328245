package fault

import (
	"errors"
	"slices"
	"time"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/statemachine"
)

// Where the members change, one whose disks are damaged is repaired at times, as with --repair-from-peers: it asks another member to remove it and to add a new one at its place, which has
// empty disks, learns, and is promoted at last. Where nobody does so for a while, the member gets its old disks back, in order. It may have been removed all the same, and then finds out.

// repairs are those of one run.
type repairs struct {
	run    *Injector
	chance *prng.Source // draws who is repaired
	begun  int
	// heirs are the peer URLs of voters that were replaced.
	heirs []string
}

func newRepairs(r *Injector) *repairs {
	t := &repairs{run: r, chance: r.World.Stream("repairs")}
	r.On.Reconfigured.Add(func(_ *cluster.Process, c cluster.Change) {
		if c.Newest {
			t.promoteHeirs()
		}
	})
	return t
}

// repairer is a member that asks to be replaced.
type repairer struct {
	client.Connection
	of    *repairs
	old   *cluster.Seat
	tries int
	again bool
}

const (
	repairerID    = 9100
	repairTries   = 8
	repairPause   = 500 * time.Millisecond
	repairPatient = 6 * time.Second
)

// begin begins the repair of a member that has refused to start as its disks are damaged. It says whether it does.
func (t *repairs) begin(s *cluster.Seat) bool {
	r := t.run
	if !r.MembersChange() || r.ByHand || r.Healed || s.Removed || !t.chance.Permille(600) {
		return false
	}
	r.Story.Say("%s asks the others to replace it", s.Name)
	s.StartPlanned = true // nothing else starts it
	p := &repairer{of: t, Connection: client.Connection{Run: r.clients, ID: repairerID + t.begun, Chance: prng.New(t.chance.Uint64(), "repair")}, old: s}
	t.begun++
	p.ask()
	return true
}

// ask asks one member.
func (p *repairer) ask() {
	r, old := p.Run, p.old
	if p.tries++; p.tries > repairTries || r.Healed || old.Host.Up() {
		r.Story.Say("%s was not replaced, and gets its disks back as they were", old.Name)
		if !old.Host.Up() {
			old.StartPlanned = false
			old.StartSoon()
		}
		return
	}
	p.Move()
	wish := call.Replacement{Old: old.Peer.ID, PeerURLs: old.Peer.PeerURLs, Again: p.again, Strict: r.Gate.Limits.StrictReconfig}
	if m, there := person(r.Cluster, old.Peer.ID); there {
		wish.PeerURLs = m.PeerURLs
	}
	p.again = true
	votes := !old.Learner
	replace := func(e *client.Call) { call.Replace(e.To.Process.Member, wish, func(err error) { e.Answer(err) }) }
	p.NewCall(repairPatient, replace, func(a client.Reply) {
		err, _ := a.Value.(error)
		r.Story.Say("%s asked %s to be replaced: answered %v, error %v", old.Name, p.At.Name, a.Got, err)
		switch {
		case old.Host.Up(): // all faults have ended
		case a.Got && err == nil:
			p.replaced(wish.PeerURLs[0])
			old.Gone, old.Absent = true, true
			r.Counts.Repaired++
			if votes {
				p.of.heirs = append(p.of.heirs, wish.PeerURLs[0])
				p.of.promoteHeirs()
			}
		case errors.Is(err, call.ErrRemovedBefore):
			p.tries = repairTries
			fallthrough
		default:
			r.After(repairPause, p.ask)
		}
	}).SetOut()
}

// replaced holds the answer to its word: the old member belongs to the cluster no more, and there is a new one at its place, or was.
func (p *repairer) replaced(url string) {
	r := p.Run
	_, there := person(r.Cluster, p.old.Peer.ID)
	if there || !slices.ContainsFunc(r.Seats, func(s *cluster.Seat) bool { return s.Peer.ID != p.old.Peer.ID && slices.Contains(s.Peer.PeerURLs, url) }) {
		r.Fail(&cluster.Failure{Promise: "a repaired member is a new one", Story: p.old.Name + " was told that a new member has taken its place, and that is not so"})
	}
}

// person is a member as the cluster has it.
func person(t *cluster.Cluster, id port.MemberID) (one statemachine.MemberInfo, there bool) {
	at := slices.IndexFunc(t.Members, func(m statemachine.MemberInfo) bool { return m.ID == uint64(id) })
	if at < 0 {
		return one, false
	}
	return t.Members[at], true
}

// promoteHeirs has those who took the place of a voter claim their vote.
func (t *repairs) promoteHeirs() {
	for _, s := range t.run.Seats {
		m, there := person(t.run.Cluster, s.Peer.ID)
		heir := slices.ContainsFunc(m.PeerURLs, func(u string) bool { return slices.Contains(t.heirs, u) })
		s.ClaimsVote = s.ClaimsVote || there && m.Learner && heir
	}
}
