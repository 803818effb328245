package liveness

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/effect"
	"github.com/detcd/detcd/sim/world/prng"
)

// memberFault is a permanent fault of one member.
type memberFault struct {
	weight int
	inject func(*healthyQuorum, *cluster.Replica, *prng.Source)
}

var memberFaults = []memberFault{
	{3, func(c *healthyQuorum, s *cluster.Replica, _ *prng.Source) { c.hangLane(s, cluster.WALLane) }},
	{1, func(c *healthyQuorum, s *cluster.Replica, r *prng.Source) { c.hangLane(s, r.Intn(len(cluster.Lanes))) }},
	{2, func(c *healthyQuorum, s *cluster.Replica, r *prng.Source) { c.slowWAL(s, c.drawTimeouts(r, 3)) }},
	{1, (*healthyQuorum).crash},
	{1, (*healthyQuorum).pause},
	{4, (*healthyQuorum).partition},
	{3, func(c *healthyQuorum, s *cluster.Replica, _ *prng.Source) { c.fillDisk(s) }},
	{4, (*healthyQuorum).makeDistant},
	{1, (*healthyQuorum).loseMessages},
}

// breakOutsiders adds a permanent fault to most running members outside the core. Few of the
// random faults are active at any one moment.
func (c *healthyQuorum) breakOutsiders(rng *prng.Source) {
	for _, s := range c.outsiders() {
		if rng.Permille(930) {
			c.breakMember(s, rng)
		}
	}
}

func (c *healthyQuorum) breakMember(s *cluster.Replica, rng *prng.Source) {
	var weights []int
	for _, f := range memberFaults {
		weights = append(weights, f.weight)
	}
	memberFaults[rng.Weighted(weights)].inject(c, s, rng)
}

// drawTimeouts draws a duration from a tenth of the election timeout up to a multiple of it, so
// that it falls on either side of each of the product's limits.
func (c *healthyQuorum) drawTimeouts(rng *prng.Source, most time.Duration) time.Duration {
	return rng.Duration(c.Setup.ElectionTimeout()/10, most*c.Setup.ElectionTimeout())
}

func (c *healthyQuorum) hangLane(s *cluster.Replica, lane int) {
	c.Story.Highlight("%s's %s hangs for good", s.Name, cluster.Lanes[lane])
	c.Effects.StallLane(s.Host, lane)
}

func (c *healthyQuorum) slowWAL(s *cluster.Replica, write time.Duration) {
	c.Story.Highlight("%s's WAL writes take up to %v for good", s.Name, write)
	c.Effects.SlowLane(s.Host, cluster.WALLane, max(100, int(100*write/c.Setup.MaxDiskLatency)))
}

func (c *healthyQuorum) crash(s *cluster.Replica, rng *prng.Source) {
	c.Story.Highlight("%s stays down", s.Name)
	s.Crash(rng.Permille(500))
}

func (c *healthyQuorum) pause(s *cluster.Replica, _ *prng.Source) {
	c.Story.Highlight("%s is paused for good", s.Name)
	c.Effects.Pause(s.Host)
}

func (c *healthyQuorum) partition(s *cluster.Replica, rng *prng.Source) {
	c.Story.Highlight("%s is partly partitioned for good", s.Name)
	for _, cut := range c.Effects.Isolate(s.Host) {
		if rng.Permille(400) {
			effect.Handle{cut}.Release()
		}
	}
}

func (c *healthyQuorum) fillDisk(s *cluster.Replica) {
	c.Story.Highlight("%s's disk is full for good", s.Name)
	c.Effects.FillDisk(s.Host, "snap", 0)
	if *cluster.Local[monitored](s) {
		c.unfit = append(c.unfit, s)
	}
}

// makeDistant delays the messages that a member sends, receives, or both.
func (c *healthyQuorum) makeDistant(s *cluster.Replica, rng *prng.Source) {
	rtt := c.drawTimeouts(rng, 2)
	out := rtt / 2 * time.Duration(rng.Intn(3))
	c.Story.Highlight("%s's messages are delayed for good: by %v out, %v in", s.Name, out, rtt-out)
	for _, other := range c.Replicas {
		if other != s {
			c.delay(s, other, out)
			c.delay(other, s, rtt-out)
		}
	}
	if rtt > c.Setup.ElectionTimeout()/2 {
		c.distant = append(c.distant, s)
	}
}

// fillDiskAtADistance makes one member so distant that it is unhealthy, and fills its disk or
// another's. The delay grows in steps, as a sudden one would depose a leader.
func (c *healthyQuorum) fillDiskAtADistance(rng *prng.Source) {
	outsiders, timeout := c.outsiders(), c.Setup.ElectionTimeout()
	far, other := outsiders[len(outsiders)-1], outsiders[0]
	if other == c.Leader() {
		far, other = other, far
	}
	rtt := rng.Duration(timeout*5/4, 3*timeout)
	c.Story.Highlight("%s's round trips grow to %v for good", far.Name, rtt)
	var last effect.Handle
	for step := range time.Duration(8) {
		var next effect.Handle
		for _, s := range c.Replicas {
			if by := rtt / 16 * (step + 1); s != far {
				next = slices.Concat(next, c.delay(far, s, by), c.delay(s, far, by))
			}
		}
		last.Release()
		last = next
		c.Advance(c.World.Now()+timeout/2, nil)
	}
	c.distant = append(c.distant, far)
	c.fillDisk(other)
	if rng.Permille(300) {
		c.fillDisk(far)
	}
}

func (c *healthyQuorum) delay(from, to *cluster.Replica, by time.Duration) (all effect.Handle) {
	for class := port.Urgent; class <= port.Bulk; class++ {
		all = append(all, c.Effects.Delay(from.Host, to.Host, class, by)...)
	}
	return all
}

func (c *healthyQuorum) loseMessages(s *cluster.Replica, rng *prng.Source) {
	linkConditions := c.Setup.Fair
	linkConditions.Loss = 50 + rng.Intn(350)
	c.Story.Highlight("%s loses %d permille of its messages for good", s.Name, linkConditions.Loss)
	for _, other := range c.Replicas {
		if other != s {
			c.Effects.Degrade(s.Host, other.Host, linkConditions)
			c.Effects.Degrade(other.Host, s.Host, linkConditions)
		}
	}
}

// isErratic reports whether a fault makes heartbeats a poor sample of a member's messages.
func (c *healthyQuorum) isErratic(s *cluster.Replica) bool {
	effects := c.Effects.On(s.Host)
	delaysOneClass := func(e effect.Target) bool {
		for class := port.Urgent; class <= port.Bulk && e.Kind == effect.SlowLink; class++ {
			e.Part = class
			if !slices.Contains(effects, e) {
				return true
			}
		}
		return false
	}
	loses := c.Effects.Has(s.Host, effect.LossyLink, effect.NoisyLink)
	return skips.ErraticMember.If(&c.Counts, loses) ||
		skips.SlowConnection.If(&c.Counts, slices.ContainsFunc(effects, delaysOneClass))
}
