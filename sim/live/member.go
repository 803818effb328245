package live

import (
	"context"
	"slices"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/cluster"
)

// memberFaults are the faults of a member that cluster.Replica does not record.
type memberFaults struct{ partitioned bool }

func faultsOf(s *cluster.Replica) *memberFaults { return cluster.Local[memberFaults](s) }

// serves reports whether a member has finished its startup.
func serves(s *cluster.Replica) bool { return s.Process != nil && s.Process.Published != 0 }

// accepts reports whether a member accepts connections.
func accepts(s *cluster.Replica) bool { return serves(s) && !serverOf(s.Process).draining }

// faulty reports whether a member is down, paused or partitioned.
func faulty(s *cluster.Replica) bool {
	return !serves(s) || s.Host.Paused() || faultsOf(s).partitioned
}

// leader returns the member that leads a quorum of members without faults, or nil. A paused or
// partitioned member may still consider itself the leader, and does not count.
func (c *Cluster) leader() *cluster.Replica {
	for _, s := range c.sim.Replicas {
		if !faulty(s) && s.Process.Role == core.Leader &&
			2*c.countFollowers(s) > len(c.sim.Replicas) {
			return s
		}
	}
	return nil
}

// countFollowers counts the members without faults that follow a leader, including itself.
func (c *Cluster) countFollowers(leader *cluster.Replica) (n int) {
	for _, s := range c.sim.Replicas {
		if !faulty(s) && serverOf(s.Process).leader == leader.Peer.ID {
			n++
		}
	}
	return n
}

const noLeader = "a leader: a quorum of members is down, paused or partitioned"

// Leader waits for a leader, and returns its index.
func (c *Cluster) Leader(ctx context.Context) (index int, err error) {
	err = c.await(ctx, noLeader, func() bool {
		index = slices.Index(c.sim.Replicas, c.leader())
		return index >= 0
	})
	return index, err
}

// awaitHealthy checks again after a round of heartbeats. Until then, a member that was just cut off
// may still name its leader, and yet be about to campaign.
func (c *Cluster) awaitHealthy(ctx context.Context) error {
	const condition = "all members to follow one leader"
	if err := c.await(ctx, condition, c.healthy); err != nil {
		return err
	}
	if err := c.sleep(ctx, 2*heartbeatInterval); err != nil {
		return err
	}
	return c.await(ctx, condition, c.healthy)
}

func (c *Cluster) healthy() bool {
	leader := c.leader()
	return leader != nil && c.countFollowers(leader) == len(c.sim.Replicas) &&
		!slices.ContainsFunc(c.sim.Replicas, func(s *cluster.Replica) bool { return !accepts(s) })
}

// describe names a member for the timeline.
func (c *Cluster) describe(s *cluster.Replica) string {
	if s == c.leader() {
		return s.Name + " (leader)"
	}
	return s.Name
}

func (c *Cluster) kill(s *cluster.Replica) {
	c.emit(FaultEvent, "kill %s", c.describe(s))
	crash(s)
}

func crash(s *cluster.Replica) {
	if s.Process != nil {
		serverOf(s.Process).resetConnections()
	}
	s.Crash(false)
}

func (c *Cluster) pause(s *cluster.Replica) {
	c.emit(FaultEvent, "pause %s", c.describe(s))
	s.Host.Pause()
}

func (c *Cluster) partition(s *cluster.Replica) {
	c.emit(FaultEvent, "partition %s from its peers", c.describe(s))
	if f := faultsOf(s); !f.partitioned && len(c.sim.Replicas) > 1 {
		f.partitioned = true
		s.Isolate(true)
	}
}

func healMember(s *cluster.Replica) {
	if f := faultsOf(s); f.partitioned {
		f.partitioned = false
		s.Isolate(false)
	}
	s.Resume(s.Host.Epoch())
	s.Start(false)
}
