package check

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine"
)

// A member keeps copies of facts: caches, indexes, counters, and what it has told its ports. A
// later event often repairs a wrong copy. So each is compared with its source in the turn of an
// event that replaces state, and at intervals besides.

const invariantCopies = "each copy equals its source"

// copiesState is the per-process state of these checks.
type copiesState struct {
	// turnsLeft counts the turns until the next comparison.
	turnsLeft int
	// peers is what the network was last told.
	peers []port.Peer
}

func (c *Checks) addCopyChecks() {
	replaced := func(p *cluster.Process) { c.stateOf(p).copies.turnsLeft = 0 }
	c.On.Installed.Add(func(p *cluster.Process, _ core.IndexedHash) { replaced(p) })
	c.On.Reconfigured.Add(func(p *cluster.Process, _ cluster.Change) { replaced(p) })
	c.On.RoleChanged.Add(func(p *cluster.Process, _ core.RaftState) { replaced(p) })
	c.On.Cleaned.Add(func(p *cluster.Process, _ []uint32) { replaced(p) })
	c.On.Committed.Add(func(p *cluster.Process, e core.LogEntry) {
		if len(e.Data) == 0 || e.Index == c.upgradeIndex { // a new leader's entry, or a new format
			replaced(p)
		}
	})
	c.On.Peers.Add(func(p *cluster.Process, peers []port.Peer) { c.stateOf(p).copies.peers = peers })
	c.On.TurnEnded.Add(func(p *cluster.Process) bool {
		c.stateOf(p).maybeCheckConsistency()
		return false
	})
}

func (ps *processState) maybeCheckConsistency() {
	ps.copies.turnsLeft--
	if ps.copies.turnsLeft >= 0 || ps.Failed || ps.Replica.WrongFrom > 0 || ps.Replica.Stopping ||
		ps.Member.CommitIndex() == 0 { // it is uninitialized
		return
	}
	v := ps.Member.AcquireView()
	defer v.Release()
	// A comparison scans the state, so the interval grows with it.
	ps.copies.turnsLeft = 40 + v.Keys() + int(v.EventCount()/4)
	published, stored := ps.Member.Sizes()
	err := cmp.Or(ps.Member.CheckConsistency(), ps.checkToldPeers(v))
	if err == nil && published != stored {
		err = fmt.Errorf("it reports %d stored bytes, and stores %d", published, stored)
	}
	skips.Copies.Pass(&ps.checks.Counts)
	if err != nil {
		ps.checks.Failf(invariantCopies, "%s after entry %d: %v", ps.Replica.Name, ps.applied, err)
	}
}

// checkToldPeers checks that the network knows the address of each member, and each removed one.
func (ps *processState) checkToldPeers(v *statemachine.View) error {
	for _, m := range v.Members() {
		id := port.MemberID(m.ID)
		told := func(p port.Peer) bool {
			return p.ID == id && !p.Removed && slices.Equal(p.URLs, m.PeerURLs)
		}
		if id != ps.Replica.Peer.ID && !slices.ContainsFunc(ps.copies.peers, told) {
			return fmt.Errorf("%s is at %v, but its network was told %v",
				ps.checks.NameOf(id), m.PeerURLs, ps.copies.peers)
		}
	}
	for _, s := range ps.checks.Replicas {
		told := func(p port.Peer) bool { return p.ID == s.Peer.ID }
		removed := s != ps.Replica && v.Removed(uint64(s.Peer.ID))
		if removed && !slices.ContainsFunc(ps.copies.peers, told) {
			return fmt.Errorf("its network was not told of the removed member %s", s.Name)
		}
	}
	return nil
}
