package liveness

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world/prng"
)

// readsWithin is after how many election timeouts a leader whose catch-up reads hang must have
// left: ten for the reads, and the rest for the follower's return and the transfer.
const readsWithin = 16

// maxCached is the most entries in memory that a follower misses soon enough.
const maxCached = 50

// checkSlowReads lets a follower fall behind the entries in memory. Then the leader's catch-up
// reads hang, or those of all members are slow.
func (c *healthyQuorum) checkSlowReads(rng *prng.Source) {
	for _, s := range c.Replicas {
		c.add(s)
	}
	leader := c.Leader()
	if leader == nil {
		return
	}
	lagging := c.candidates[slices.IndexFunc(c.candidates, func(s *cluster.Replica) bool {
		return s != leader
	})]
	c.Story.Highlight("%s is cut off, and falls behind", lagging.Name)
	isolation := c.Effects.Isolate(lagging.Host)
	missed := c.Checks.AppliedIndex(leader.Process) + 4*c.Setup.Node.CatchUpEntries
	behind := c.Advance(c.World.Now()+client.ServeWithin, func() bool {
		return c.Checks.AppliedIndex(leader.Process) > missed
	})
	isolation.Release()
	lane := slices.Index(cluster.Lanes, "HistoryLane")
	switch {
	case !behind:
		c.checkEachServes(invariantServes)
	case rng.Permille(500):
		c.hangLane(leader, lane)
		c.checkReadsMoveLeader(leader)
		c.checkEachServes(invariantHandover)
	default:
		c.Story.Highlight("all members' catch-up reads take seconds for good")
		for _, s := range c.Replicas {
			c.Effects.SlowLane(s.Host, lane, int(100*time.Minute/c.Setup.MinDiskLatency))
		}
		c.checkEachLeadsOnce(4 * readsWithin * c.Setup.ElectionTimeout())
	}
}

// checkReadsMoveLeader requires a leader whose reads hang to name that cause, and to leave in time.
func (c *healthyQuorum) checkReadsMoveLeader(leader *cluster.Replica) {
	limit := readsWithin * c.Setup.ElectionTimeout()
	if !c.Advance(c.World.Now()+limit, func() bool { return c.Leader() != leader }) {
		c.Failf(invariantHandover, "%s still leads %v after its catch-up reads began to hang: %s",
			leader.Name, limit, c.Positions())
	} else if cause := leader.Process.Member.Status().Health.Cause; cause != node.ReadStalled {
		c.Failf(invariantHandover, "%s's catch-up reads hang, but it reports %v", leader.Name,
			cause)
	}
}

// checkEachLeadsOnce fails as soon as leadership returns to a member within d. A member learns
// that its reads are slow only by leading, so each may try.
func (c *healthyQuorum) checkEachLeadsOnce(d time.Duration) {
	var leaders []*cluster.Replica
	c.Advance(c.World.Now()+d, func() bool {
		switch leader := c.Leader(); {
		case leader == nil:
		case !slices.Contains(leaders, leader):
			leaders = append(leaders, leader)
		case leader != leaders[len(leaders)-1]:
			c.Failf(invariantEqual, "all disks read slowly, but %s leads again", leader.Name)
		}
		return c.Failure != nil
	})
	skips.EqualReads.Pass(&c.Counts)
}
