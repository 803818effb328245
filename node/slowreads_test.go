package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/core"
)

// catchUpUnderWrites returns a cluster in which member 3 lags behind leader 1, and a function that
// writes 10 entries a second until member 3 has caught up, for at most d. One WAL read of a slow
// member takes a second, and returns that many entries.
func catchUpUnderWrites(
	t *testing.T, entries int, slow ...int,
) (*cluster, func(time.Duration) bool) {
	const valueBytes = 1000
	c := newCluster(t, 3, func(c *core.Config) {
		keepOnDisk(c)
		c.RetainBytes, c.SegmentBytes, c.SnapshotEntries = 64<<20, 64<<10, 1000
		c.CatchUpEntries, c.CatchUpBytes = 40, 1<<20
		c.ChunkBytes, c.Limits.ReadBackChunks = valueBytes+100, entries
	})
	l, f := c.elect(1).raised(), c.testMember(3)
	f.cut = true
	for i := range 300 {
		l.apply(putValue("k", noiseOf(i, valueBytes)))
	}
	for _, i := range slow {
		c.members[i-1].lanes[3].SetWait(time.Second)
	}
	f.cut = false
	return c, func(d time.Duration) bool {
		for i := range int(d / tick) {
			c.leader().propose(putValue("k", noiseOf(i, valueBytes)))
			c.run(tick)
			if f.member.Status().Applied+2 >= c.leader().member.Status().Applied {
				return true
			}
		}
		return false
	}
}

func TestSlowReads_ALeaderThatWritesOutrunHandsOver(t *testing.T) {
	c, catchesUp := catchUpUnderWrites(t, 5, 1)
	if catchesUp(9*time.Second) || !c.testMember(1).leads() {
		t.Fatal("the reads must first keep the follower out")
	}
	if !catchesUp(5*time.Second) || !c.testMember(2).leads() {
		t.Errorf("member 3 has %+v, and member %d leads", c.testMember(3).health(), c.leader().id)
	}
}

func TestSlowReads_ALeaderThatGainsStays(t *testing.T) {
	c, catchesUp := catchUpUnderWrites(t, 20, 1)
	term := c.testMember(1).member.Status().Term
	if catchesUp(20 * time.Second) {
		t.Fatal("the catch-up must outlast the limit for reads")
	}
	if !catchesUp(time.Minute) || c.leader().member.Status().Term != term {
		t.Errorf("member 3 has %+v, and member %d leads", c.testMember(3).health(), c.leader().id)
	}
}

// Its reads never reach the entries in memory, but the follower is only two reads behind.
func TestSlowReads_ALeaderStaysForAHealthyFollower(t *testing.T) {
	c, _ := catchUpUnderWrites(t, 500)
	l := c.testMember(1)
	l.member.env.Config().CatchUpEntries = 1
	l.lanes[3].SetWait(3 * tick)
	for range 300 {
		l.propose(put("k", 0))
		c.run(tick / 2)
	}
	if reading, _ := l.member.log.CatchUps(); !l.leads() || reading != 1 {
		t.Errorf("it leads: %v, and reads for %d followers", l.leads(), reading)
	}
}

func TestSlowReads_EqualDisksKeepTheirLeaderAndItsClients(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	c, catchesUp := catchUpUnderWrites(t, 5, 1, 2, 3)
	term := c.testMember(1).member.Status().Term
	catchesUp(7 * time.Minute)
	l := c.leader()
	elections := l.member.Status().Term - term
	if h := l.health(); elections != 1 || h.Cause != ReadStalled || h.Wait != 0 {
		t.Errorf("after %d elections, the leader has %+v", elections, h)
	}
}

// A new leader starts the transfer over. So none is elected while a job takes under ten election
// timeouts, and beyond that each slow member leads only once.
func TestSlowReads_ASnapshotFromASlowDiskFinishes(t *testing.T) {
	const job = 8 * time.Second
	for electionTicks, want := range map[int]uint64{10: 0, 5: 1} {
		c := newCluster(t, 3, func(c *core.Config) {
			keepLittle(c)
			c.ElectionTicks = electionTicks
			c.ChunkBytes, c.Limits.ChunksInFlight = 512, 4
		})
		l, f := c.elect(1).raised(), c.testMember(3)
		f.cut = true
		for i := range 200 {
			l.apply(putValue(fmt.Sprint(i), noiseOf(i, 512)))
		}
		c.run(5 * time.Second)
		before := l.member.Status()
		for _, s := range c.members {
			s.lanes[3].SetWait(job)
		}
		f.cut = false
		for i := 0; i < 120 && f.member.Status().Applied < before.Applied; i++ {
			c.run(10 * time.Second)
		}
		after := f.member.Status()
		if after.Applied < before.Applied || after.Term-before.Term != want {
			t.Errorf("%d election ticks: the follower has %d of %d entries, after %d elections",
				electionTicks, after.Applied, before.Applied, after.Term-before.Term)
		}
	}
}
