package liveness

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/effect"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/sim/prng"
)

// memberFault is a permanent fault of one member.
type memberFault struct {
	weight int
	inject func(*core, *cluster.Seat, *prng.Source)
}

var memberFaults = []memberFault{
	{3, func(c *core, s *cluster.Seat, _ *prng.Source) { c.hangLane(s, cluster.WALLane) }},
	{1, func(c *core, s *cluster.Seat, r *prng.Source) { c.hangLane(s, r.Intn(len(cluster.Lanes))) }},
	{2, func(c *core, s *cluster.Seat, r *prng.Source) { c.slowWAL(s, c.drawTimeouts(r, 3)) }},
	{1, (*core).crash},
	{1, (*core).pause},
	{4, (*core).partition},
	{3, func(c *core, s *cluster.Seat, _ *prng.Source) { c.fillDisk(s) }},
	{4, (*core).makeDistant},
	{1, (*core).loseMessages},
}

// breakOutsiders adds a permanent fault to most running members outside the core. Few of the
// random faults are active at any one moment.
func (c *core) breakOutsiders(chance *prng.Source) {
	for _, s := range c.outsiders() {
		if chance.Permille(930) {
			c.breakMember(s, chance)
		}
	}
}

func (c *core) breakMember(s *cluster.Seat, chance *prng.Source) {
	var weights []int
	for _, f := range memberFaults {
		weights = append(weights, f.weight)
	}
	memberFaults[chance.Weighted(weights)].inject(c, s, chance)
}

// drawTimeouts draws a duration from a tenth of the election timeout up to a multiple of it, so
// that it falls on either side of each of the product's limits.
func (c *core) drawTimeouts(chance *prng.Source, most time.Duration) time.Duration {
	return chance.Duration(c.Setup.ElectionTimeout()/10, most*c.Setup.ElectionTimeout())
}

func (c *core) hangLane(s *cluster.Seat, lane int) {
	c.Story.Highlight("%s's %s hangs for good", s.Name, cluster.Lanes[lane])
	c.Effects.StallLane(s.Host, lane)
}

func (c *core) slowWAL(s *cluster.Seat, write time.Duration) {
	c.Story.Highlight("%s's WAL writes take up to %v for good", s.Name, write)
	c.Effects.SlowLane(s.Host, cluster.WALLane, max(100, int(100*write/c.Setup.DiskMost)))
}

func (c *core) crash(s *cluster.Seat, chance *prng.Source) {
	c.Story.Highlight("%s stays down", s.Name)
	s.Crash(chance.Permille(500))
}

func (c *core) pause(s *cluster.Seat, _ *prng.Source) {
	c.Story.Highlight("%s is paused for good", s.Name)
	c.Effects.Pause(s.Host)
}

func (c *core) partition(s *cluster.Seat, chance *prng.Source) {
	c.Story.Highlight("%s is partly partitioned for good", s.Name)
	for _, cut := range c.Effects.Isolate(s.Host) {
		if chance.Permille(400) {
			effect.Handle{cut}.Release()
		}
	}
}

func (c *core) fillDisk(s *cluster.Seat) {
	c.Story.Highlight("%s's disk is full for good", s.Name)
	c.Effects.FillDisk(s.Host, "snap", 0)
	if *cluster.Local[monitored](s) {
		c.unfit = append(c.unfit, s)
	}
}

// makeDistant delays the messages that a member sends, receives, or both.
func (c *core) makeDistant(s *cluster.Seat, chance *prng.Source) {
	rtt := c.drawTimeouts(chance, 2)
	out := rtt / 2 * time.Duration(chance.Intn(3))
	c.Story.Highlight("%s's messages are delayed for good: by %v out, %v in", s.Name, out, rtt-out)
	for _, other := range c.Seats {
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
func (c *core) fillDiskAtADistance(chance *prng.Source) {
	outsiders, timeout := c.outsiders(), c.Setup.ElectionTimeout()
	far, other := outsiders[len(outsiders)-1], outsiders[0]
	if other == c.Leader() {
		far, other = other, far
	}
	rtt := chance.Duration(timeout*5/4, 3*timeout)
	c.Story.Highlight("%s's round trips grow to %v for good", far.Name, rtt)
	var last effect.Handle
	for step := range time.Duration(8) {
		var next effect.Handle
		for _, s := range c.Seats {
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
	if chance.Permille(300) {
		c.fillDisk(far)
	}
}

func (c *core) delay(from, to *cluster.Seat, by time.Duration) (all effect.Handle) {
	for class := port.Urgent; class <= port.Bulk; class++ {
		all = append(all, c.Effects.Delay(from.Host, to.Host, class, by)...)
	}
	return all
}

func (c *core) loseMessages(s *cluster.Seat, chance *prng.Source) {
	weather := c.Setup.Fair
	weather.Loss = 50 + chance.Intn(350)
	c.Story.Highlight("%s loses %d permille of its messages for good", s.Name, weather.Loss)
	for _, other := range c.Seats {
		if other != s {
			c.Effects.Degrade(s.Host, other.Host, weather)
			c.Effects.Degrade(other.Host, s.Host, weather)
		}
	}
}

// isErratic reports whether a fault makes heartbeats a poor sample of a member's messages.
func (c *core) isErratic(s *cluster.Seat) bool {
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
	return verdict.ErraticMember.If(&c.Counts, loses) ||
		verdict.SlowConnection.If(&c.Counts, slices.ContainsFunc(effects, delaysOneClass))
}
