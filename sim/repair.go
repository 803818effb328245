package sim

import (
	"errors"
	"slices"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// Where the members change, one whose disks are damaged is repaired at times, as with --repair-from-peers: it asks another member to remove it and to add a new one at its place, which has
// empty disks, learns, and is promoted at last. Where nobody does so for a while, the member gets its old disks back, in order. It may have been removed all the same, and then finds out.

// repairer is a member that asks to be replaced.
type repairer struct {
	connection
	old   *seat
	tries int
	again bool
}

const (
	repairerID    = 9100
	repairTries   = 8
	repairPause   = 500 * time.Millisecond
	repairPatient = 6 * time.Second
)

// repairs begins the repair of a member that has refused to start as its disks are damaged. It says whether it does.
func (s *seat) repairs() bool {
	r := s.run
	t := r.turnover
	if t == nil || r.byHand || r.healed || s.removed || !t.repairing.Permille(600) {
		return false
	}
	r.story.say("%s asks the others to replace it", s.name)
	s.comeback = true // nothing else starts it
	p := &repairer{connection: connection{run: r, id: repairerID + t.repairs, chance: prng.New(t.repairing.Uint64(), "repair")}, old: s}
	t.repairs++
	p.ask()
	return true
}

// ask asks one member.
func (p *repairer) ask() {
	r, old := p.run, p.old
	if p.tries++; p.tries > repairTries || r.healed || old.host.Up() {
		r.story.say("%s was not replaced, and gets its disks back as they were", old.name)
		if !old.host.Up() {
			old.comeback = false
			old.bootSoon()
		}
		return
	}
	p.move()
	wish := call.Replacement{Old: old.peer.ID, PeerURLs: old.peer.PeerURLs, Again: p.again, Strict: r.gate.Limits.StrictReconfig}
	if m, there := r.turnover.person(old.peer.ID); there {
		wish.PeerURLs = m.PeerURLs
	}
	p.again = true
	votes := !old.learns
	replace := func(e *errand) { call.Replace(e.to.now.member, wish, func(err error) { e.answer(err) }) }
	p.errand(repairPatient, replace, func(a reply) {
		err, _ := a.value.(error)
		r.story.say("%s asked %s to be replaced: answered %v, error %v", old.name, p.at.name, a.got, err)
		switch {
		case old.host.Up(): // all faults have ended
		case a.got && err == nil:
			p.replaced(wish.PeerURLs[0])
			old.gone, old.absent = true, true
			r.counts.Repaired++
			if votes {
				r.turnover.heirs = append(r.turnover.heirs, wish.PeerURLs[0])
				r.turnover.promoteHeirs()
			}
		case errors.Is(err, call.ErrRemovedBefore):
			p.tries = repairTries
			fallthrough
		default:
			r.world.After(repairPause, world.Fault, p.ask)
		}
	}).setOut()
}

// replaced holds the answer to its word: the old member belongs to the cluster no more, and there is a new one at its place, or was.
func (p *repairer) replaced(url string) {
	r := p.run
	_, there := r.turnover.person(p.old.peer.ID)
	if there || !slices.ContainsFunc(r.seats, func(s *seat) bool { return s.peer.ID != p.old.peer.ID && slices.Contains(s.peer.PeerURLs, url) }) {
		r.fail(&Failure{Promise: "a repaired member is a new one", Story: p.old.name + " was told that a new member has taken its place, and that is not so"})
	}
}

// person is a member as the cluster has it.
func (t *turnover) person(id port.MemberID) (one statemachine.MemberInfo, there bool) {
	at := slices.IndexFunc(t.people, func(m statemachine.MemberInfo) bool { return m.ID == uint64(id) })
	if at < 0 {
		return one, false
	}
	return t.people[at], true
}

// promoteHeirs has those who took the place of a voter ask for their promotion, until they have it.
func (t *turnover) promoteHeirs() {
	for _, s := range t.run.seats {
		m, there := t.person(s.peer.ID)
		if !there || !m.Learner || s.heir || !slices.ContainsFunc(m.PeerURLs, func(u string) bool { return slices.Contains(t.heirs, u) }) {
			continue
		}
		s.heir = true
		s.askForVote()
	}
}

func (s *seat) askForVote() {
	s.run.world.After(repairPause, world.Fault, func() {
		if s.removed || s.absent {
			return
		}
		if m, there := s.run.turnover.person(s.peer.ID); there && !m.Learner {
			return
		}
		if res := s.now; res != nil && !s.host.Paused() && s.open() {
			c := statemachine.MemberChange{Kind: statemachine.Promote, Member: statemachine.MemberInfo{ID: uint64(s.peer.ID)}}
			s.host.Do(0, world.Fault, func() { res.member.ChangeMembers(node.Change{MemberChange: c}, func(node.Applied, error) {}) })
		}
		s.askForVote()
	})
}
