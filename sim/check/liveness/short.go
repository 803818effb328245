package liveness

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/quota"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world/prng"
)

const (
	invariantEqual = "if no member is better, health changes nothing"
	invariantSlow  = "slow is not dead"
	invariantFreed = "a full member recovers after a compaction"
)

// monitored is set for a member that measures its free disk space.
type monitored bool

// MonitorDisks makes all members measure their disks, as in production. It must precede the start.
func MonitorDisks(c *cluster.Cluster) {
	c.On.Wiring.Add(func(p *cluster.Process, ports *node.Ports) {
		*cluster.Local[monitored](p.Replica) = true
		ports.Space = &quota.SpacePorts{
			Lane: p.Replica.Host.LaneApart("space", c.Setup.MinDiskLatency,
				c.Setup.MaxDiskLatency),
			SeparateWAL: true,
			MemoryLimit: func() space.Limit {
				return space.Limit{Bytes: cmp.Or(int64(*cluster.Local[memoryLimit](p.Replica)), space.Unbounded)}
			},
		}
	})
}

// CheckShort loads a new cluster, and gives one member, several or all a fault. A few runs let
// revision history fill a disk or memory instead, or slow down a catch-up. With Setup.Drains, the
// fault is a graceful stop.
func CheckShort(clients *client.Clients, stop func(s *cluster.Replica, done func())) {
	defer Steady(clients.Cluster)()
	serving := func() bool {
		return clients.Checks.Serving() && clients.Leader() != nil &&
			!slices.ContainsFunc(clients.Replicas, (*cluster.Replica).Unready)
	}
	if !clients.Advance(client.ServeWithin, serving) {
		clients.Failf(invariantServes, "a new cluster does not start: %s", clients.Positions())
		return
	}
	if pins := clients.World.Stream("pins"); !clients.Setup.HasQuota() && pins.Permille(60) {
		checkPins(clients, pins)
		return
	}
	rng := clients.World.Stream("core")
	keeper := newKeeper(clients)
	// The fault hits the lease at any time between two renewals.
	clients.Advance(clients.World.Now()+keeper.Rand.Duration(0, keeperTTL/3), nil)
	clients.AddLoad()
	queueLockers(clients)
	clients.Advance(clients.World.Now()+rng.Duration(time.Second, 2*time.Second), nil)
	c := newCore(keeper, rng, 600)
	c.startBalancer()
	defer c.stop()

	reads := c.World.Stream("slow reads")
	if c.Setup.Node.CatchUpEntries <= maxCached && reads.Permille(80) {
		c.checkSlowReads(reads)
		return
	}
	faulty := 1
	switch rng.Weighted([]int{12, 2 * (len(c.Replicas) - 3), 6, 1}) {
	case 1:
		faulty = (len(c.Replicas) - 1) / 2 // the largest minority
	case 2:
		c.checkEqual(rng)
		return
	case 3:
		c.checkCompactionFreesDisk(rng)
		return
	}
	if faulty > 1 {
		// Several faults are guaranteed only progress.
		c.stepDeadline = c.Setup.RequestTimeout()
		c.progressOnly = true
	}
	for _, s := range c.candidates[:len(c.Replicas)-faulty] {
		c.add(s)
	}
	switch {
	case c.Setup.Drains:
		for _, s := range c.outsiders() {
			stop(s, func() {})
		}
	case len(c.outsiders()) > 1 && c.World.Stream("distance").Permille(400):
		c.fillDiskAtADistance(rng)
	default:
		for _, s := range c.outsiders() {
			c.breakMember(s, rng)
		}
	}
	c.judgeNewFaults()
}

// queueLockers makes calls wait at all members for a lock that is never released, so that each
// fault meets one.
func queueLockers(clients *client.Clients) {
	for i := range clients.Setup.Lockers {
		s := clients.AddSession(fmt.Sprint("locker ", i), client.SessionIDs+100+i)
		s.Calls.At = clients.Replicas[i%len(clients.Replicas)]
		s.Calls.Retries = s.Retries
		s.Grant(&pb.LeaseGrantRequest{TTL: 3600}, func(ok bool) {
			if ok {
				s.AwaitLock(s.Enqueue(client.LockName), 8*time.Second, func() {})
			}
		})
	}
}

// checkCompactionFreesDisk fills a member's disk with old versions of one key, and compacts them.
func (c *healthyQuorum) checkCompactionFreesDisk(rng *prng.Source) {
	for _, s := range c.Replicas {
		c.add(s)
	}
	const valueBytes, writes = 1500, 100
	full := c.candidates[len(c.Replicas)-1]
	c.Story.Highlight("%s's disk has no space for %d more versions", full.Name, writes)
	c.Effects.FillDisk(full.Host, "snap", 2*c.Setup.Node.SegmentBytes)
	writer := c.Add()
	writer.At = c.candidates[0]
	for range writes {
		value := make([]byte, valueBytes)
		rng.Read(value)
		sendAndWait(c.Clients, writer, &pb.PutRequest{Key: []byte("F"), Value: value})
		c.Advance(c.World.Now()+150*time.Millisecond, nil)
	}
	if !sendAndWait(c.Clients, writer, &pb.CompactionRequest{Revision: writer.Seen}) {
		c.Failf(invariantAlarm, "a compaction at %s fails: %s", writer.At.Name, c.Positions())
	}
	c.checkEachServes(invariantFreed)
}

// checkEqual gives all members the same fault. That must neither move the leader nor send clients
// away. If they are merely slow, they must serve, and replace a leader that crashes.
func (c *healthyQuorum) checkEqual(rng *prng.Source) {
	for _, s := range c.Replicas {
		c.add(s)
	}
	timeout := c.Setup.ElectionTimeout()
	serves := true
	switch rng.Weighted([]int{5, 3, 1, 1}) {
	case 0:
		write := min(c.drawTimeouts(rng, 3), c.Setup.RequestTimeout()/3)
		for _, s := range c.Replicas {
			c.slowWAL(s, write)
		}
	case 1:
		c.delayAllLinks(rng.Duration(timeout/10, timeout*6/10))
	case 2:
		lane := rng.Intn(len(cluster.Lanes))
		for _, s := range c.Replicas {
			c.hangLane(s, lane)
		}
		serves = false
	case 3:
		for _, s := range c.Replicas {
			c.fillDisk(s)
		}
		// Each member measures its disk once a second. Until then it does look better.
		c.Advance(c.World.Now()+time.Second+redirectWithin*timeout, nil)
		serves = false
	}
	c.checkUnchanged(window * timeout)
	if !serves {
		return
	}
	c.checkEachServes(invariantSlow)
	if leader := c.Leader(); leader != nil && rng.Permille(500) {
		leader.Absent = true
		c.crash(leader, rng)
		c.checkEachServes(invariantSlow)
	}
}

func (c *healthyQuorum) delayAllLinks(rtt time.Duration) {
	c.Story.Highlight("all round trips take %v longer for good", rtt)
	for _, from := range c.Replicas {
		for _, to := range c.Replicas {
			if from != to {
				c.delay(from, to, rtt/2)
			}
		}
	}
}

// checkUnchanged fails at the first election or redirect within d.
func (c *healthyQuorum) checkUnchanged(d time.Duration) {
	leaders := c.Counts.Leaders
	for end := c.World.Now() + d; c.World.Now() < end && c.Failure == nil; {
		c.Advance(c.World.Now()+c.Setup.Ticks(1)/2, nil)
		if c.Counts.Leaders != leaders || c.Leader() == nil {
			c.Failf(invariantEqual, "all have the same fault, but the leader left: %s",
				c.Positions())
		}
		for _, s := range c.Replicas {
			if s.Process != nil && s.Process.Member.Status().Health.Wait != 0 {
				c.Failf(invariantEqual, "all have the same fault, but %s sends clients away: %+v",
					s.Name, s.Process.Member.Status().Health)
			}
		}
	}
	skips.EqualMembers.Pass(&c.Counts)
}

// checkEachServes waits until a patient client has finished a new round at each running member.
func (c *healthyQuorum) checkEachServes(promise string) {
	began := c.World.Now()
	for _, s := range c.Replicas[len(c.probes):] {
		c.probes = append(c.probes, newProbe(c.Clients, s, c.Setup.RequestTimeout()))
	}
	waiting := 0
	served := func() bool {
		waiting = slices.IndexFunc(c.probes, func(p *probe) bool {
			return !p.replica.Absent && p.succeededAt < began
		})
		return waiting < 0
	}
	if !c.Advance(began+client.ServeWithin, served) && waiting >= 0 {
		p := c.probes[waiting]
		p.fail(promise, "after %v, %v; %s", client.ServeWithin, p, c.Positions())
	}
	c.countVerdict()
}
