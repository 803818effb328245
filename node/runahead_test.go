package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// slowWrite is how long a slow disk takes: far longer than a commit, and less than a stall.
const slowWrite = 5 * tick

// slowMember returns a cluster of three that member 1 leads, and one member whose disk is slow.
func slowMember(t *testing.T, id port.MemberID, change func(*core.Config)) (*cluster, *testMember) {
	c := newCluster(t, 3, change)
	c.elect(1)
	c.run(2 * time.Second)
	slow := c.testMember(id)
	slow.stall(slowWrite)
	return c, slow
}

func TestRunAhead_ALostAppendIsResentAtOnce(t *testing.T) {
	c, slow := slowMember(t, 2, nil)
	slow.stall(40 * tick)
	leader := c.testMember(1)
	leader.apply(put("in flight", 0))
	c.lose = func(_, to port.MemberID, _ []byte) bool { return to == slow.id }
	leader.apply(put("lost", 0))
	c.lose = nil
	write := slow.propose(put("next", 0))
	c.run(3 * tick)
	if !write.come() || write.err != nil {
		t.Errorf("the put at the slow follower has %+v", write)
	}
}

func TestRunAhead_ASlowDiskDelaysNoRequest(t *testing.T) {
	for name, id := range map[string]port.MemberID{"leader": 1, "follower": 2} {
		t.Run(name, func(t *testing.T) {
			c, slow := slowMember(t, id, nil)
			for i := range 200 {
				write := slow.propose(put(fmt.Sprint("k", i), 0))
				c.run(work + 8*hop)
				read := &outcome[*statemachine.View]{}
				slow.turn(func() { slow.member.Linearize(core.Priority{}, read.is(c)) })
				c.run(4 * hop)
				if !write.come() || write.err != nil || !read.come() || read.err != nil {
					t.Fatalf("round %d: the put has %+v, and the read %+v", i, write, read)
				}
				read.value.Release()
			}
			if slow.member.Status().Unsynced == 0 {
				t.Fatal("the member does not report that it is ahead of its disk")
			}
			c.run(3 * slowWrite)
			if n := slow.member.Status().Unsynced; n != 0 {
				t.Fatalf("%d entries are still unsynced", n)
			}
		})
	}
}

func TestRunAhead_AQuorumStillNeedsItsFsyncs(t *testing.T) {
	for name, id := range map[string]port.MemberID{"leader": 1, "follower": 2} {
		t.Run(name, func(t *testing.T) {
			c, slow := slowMember(t, id, nil)
			c.testMember(3).kill()
			write := slow.propose(put("k", 0))
			if c.run(slowWrite - hop); write.come() {
				t.Fatal("a write is answered that only one member has fsynced")
			}
			c.until("the write is answered", write.come)
		})
	}
}

func TestRunAhead_EndsAtItsLimit(t *testing.T) {
	const limit = 500
	c, slow := slowMember(t, 2, func(c *core.Config) { c.Limits.RunAheadBytes = limit })
	var last core.Applied
	for i := range 12 {
		last = c.testMember(1).apply(put(fmt.Sprint("k", i), 0))
	}
	c.run(4 * hop)
	status := slow.member.Status()
	if status.Unsynced == 0 || status.Unsynced > limit/64 || status.Applied >= last.Index {
		t.Fatalf("it has applied %d of %d entries, %d of them unsynced",
			status.Applied, last.Index, status.Unsynced)
	}
	c.until("it catches up", func() bool { return slow.member.Status().Applied >= last.Index })
}

func TestRunAhead_EndsWhenTheDiskStalls(t *testing.T) {
	c, slow := slowMember(t, 2, nil)
	slow.stall(time.Minute)
	c.testMember(1).apply(put("a", 0))
	c.until("the disk counts as stalled", func() bool { return slow.member.Status().Stalled })
	last := c.testMember(1).apply(put("b", 0))
	if c.run(time.Second); slow.member.Status().Applied >= last.Index {
		t.Fatal("a member with a stalled disk applies new entries")
	}
}

// The leader evicts entries from memory, and reads them back from its WAL for a lagging follower.
func TestRunAhead_UnsyncedEntriesStayInMemory(t *testing.T) {
	c, slow := slowMember(t, 1, func(c *core.Config) { c.CatchUpEntries = 1 })
	for i := range 10 {
		slow.apply(put(fmt.Sprint("k", i), 0))
	}
	log := slow.member.log
	if unsynced := int(slow.member.Status().Unsynced); unsynced < 10 || log.Cached() < unsynced {
		t.Fatalf("%d entries are unsynced, and %d in memory", unsynced, log.Cached())
	}
	if c.run(3 * slowWrite); log.Cached() > 1 {
		t.Fatalf("%d entries stay in memory after the fsync", log.Cached())
	}
}
