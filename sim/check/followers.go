package check

import (
	"cmp"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
)

// A leader that gives up entries too early sends a snapshot instead, which no client notices until
// the store is so large that the follower never catches up. So each rise of the leader's log floor
// is checked against what its followers need next.

const invariantFollowers = "a leader keeps the entries that a follower is catching up on"

// activeTicks is how long a follower counts as catching up after its match index has advanced.
const activeTicks = 10

// followerNeeds is what the checks know of a leader's followers. Its maps are never iterated.
type followerNeeds struct {
	term, floor uint64
	sampledAt   time.Duration
	matches     map[port.MemberID]uint64
	// advancedAfter is the time of the last sample before a follower's match index advanced.
	advancedAfter map[port.MemberID]time.Duration
	// defective is set if a read of the WAL may have met damage.
	defective bool
}

func (c *Checks) addFollowerChecks() {
	c.On.CatchingUp.Add(func(follower port.MemberID, snapshot bool) {
		if snapshot {
			c.steps.offeredAt[follower] = c.Next - 1
		}
	})
	c.On.TurnEnded.Add(func(p *cluster.Process) bool {
		if p.Role == core.Leader && !p.Failed {
			c.checkFollowerNeeds(p)
		}
		return false
	})
}

func (c *Checks) checkFollowerNeeds(p *cluster.Process) {
	n, now, floor := cluster.Local[followerNeeds](p), c.World.Now(), p.Member.LogFloor()
	if n.term != p.Term {
		*n = followerNeeds{term: p.Term, floor: floor, defective: n.defective,
			advancedAfter: map[port.MemberID]time.Duration{}}
	}
	if floor == n.floor && now < n.sampledAt+c.Setup.Ticks(1) {
		return
	}
	n.defective = n.defective || Defective(p.Replica)
	matches := p.Member.MatchIndexes()
	for _, s := range c.Replicas {
		id := s.Peer.ID
		after, advanced := n.advancedAfter[id]
		if advanced && now < after+c.Setup.Ticks(activeTicks) && s != p.Replica {
			c.checkKept(p, n, id, matches[id])
		}
		if n.matches != nil && matches[id] > n.matches[id] {
			n.advancedAfter[id] = n.sampledAt
		}
	}
	if floor != n.floor {
		for _, t := range p.Member.Status().Transfers {
			if _, isMember := matches[t.To]; !isMember {
				continue // it was removed during the transfer, and needs no entries
			}
			// If its last acknowledgement is lost, a transfer outlasts the snapshot's installation.
			c.checkKept(p, n, t.To, max(c.steps.offeredAt[t.To], matches[t.To]))
		}
	}
	n.floor = floor
	n.matches = matches
	n.sampledAt = now
}

// checkKept requires a cause if this turn has given up the entries after index: the WAL has reached
// its limit, is unreadable by a fault, or lacks them after a full disk or a peer's snapshot.
func (c *Checks) checkKept(p *cluster.Process, n *followerNeeds, to port.MemberID, index uint64) {
	s, floor, segments := p.Replica, p.Member.LogFloor(), p.Member.WALSegments()
	if index == 0 || index < n.floor || index >= floor ||
		index < max(segments[0].Before, s.Installed) {
		return
	}
	var bytes int64
	for _, segment := range segments {
		if segment.Before > index {
			bytes += segment.Bytes
		}
	}
	unreadable := n.defective || s.FoundDamage || s.MayBeDamaged || s.Host.FailedReads() > 0
	if !unreadable && bytes < backlogFactor*cmp.Or(c.Setup.Node.RetainBytes, 64<<20) {
		c.Failf(invariantFollowers, "%s gives up the entries up to %d, but %s needs those after %d",
			s, floor, c.NameOf(to), index)
	}
}
