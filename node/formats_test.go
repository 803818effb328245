package node

import (
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// A raise reaches one follower only, and is not committed. The others go on without it, one of them with an older build. The follower comes back and gets a
// snapshot, which takes the place of its log, the raise included. From then on it has nothing that the older build can't read.
func TestVersions_ARaiseThatASnapshotReplacesIsForgotten(t *testing.T) {
	c := newSeats(t, 5, func(config *core.Config) {
		config.CatchUpEntries, config.SnapshotEntries, config.RetainBytes, config.SegmentBytes = 2, 5, 1, 4096
	})
	two, five := c.testMember(2), c.testMember(5)
	five.known = format.Batches
	for _, s := range c.members {
		s.open()
	}
	one := c.elect(1)
	c.lose = func(from, to port.MemberID, payload []byte) bool { return from == 1 && to > 2 && isAppend(payload) }
	restart := func(known format.Version) {
		five.kill()
		five.known = known
		five.open()
	}
	restart(format.ProposalHeaders)
	c.until("the raise is in the log of 2", func() bool { return two.formats.Needs == format.ProposalHeaders })
	one.cut, two.cut, c.lose = true, true, nil
	restart(format.Batches)

	write := func(n int) {
		leader := c.leader()
		for range n {
			leader.apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 1000)}})
		}
	}
	write(30)
	c.run(12 * time.Second) // for so long the leader keeps its log for 2
	write(10)
	c.run(time.Second)
	five.kill() // else it would rightly end: 2 has the raise yet
	two.cut = false
	last := c.leader().member.log.LastIndex()
	c.until("2 has caught up", func() bool { applied, _ := two.member.machine.Applied(); return applied >= last })
	if two.member.log.Snapshot().Index < 30 {
		t.Fatal("2 was sent no snapshot")
	}
	if two.formats.Needs != format.Batches {
		t.Errorf("2 needs format version %d, and all that it has is of version %d", two.formats.Needs, two.member.machine.Format())
	}
	five.open()
	c.elect(2)
	c.run(time.Second)
	if five.failed != nil {
		t.Errorf("the older build ends: %v", five.failed)
	}
}

// Raft drops the raise while leadership is being handed over. Then nothing that the leader has needs the next version, and it must not say so: a member that steps
// back just then would end.
func TestVersions_ARaiseThatIsDroppedIsNotNeeded(t *testing.T) {
	c := newSeats(t, 3, nil)
	three := c.testMember(3)
	three.known = format.Batches
	for _, s := range c.members {
		s.open()
	}
	one := c.elect(1)
	handed := 0
	c.lose = func(from, to port.MemberID, payload []byte) bool {
		msg := &raftpb.Message{}
		lost := wire.Kind(payload) == wire.KindRaft && proto.Unmarshal(payload[1:], msg) == nil && msg.GetType() == raftpb.MsgTimeoutNow
		if lost {
			handed++
		}
		return lost
	}
	one.turn(func() { one.member.raft.TransferLeader(2) })
	three.kill()
	three.known = format.ProposalHeaders
	three.open()
	dropped := func() uint64 { return one.member.proposals.Failures() }
	c.until("a raise is dropped", func() bool { return dropped() > 0 })
	if handed == 0 || one.member.env.Role() != core.Leader {
		t.Fatalf("handed over %d times, %v", handed, one.member.env.Role())
	}
	if one.formats.Needs != format.Batches {
		t.Errorf("the leader needs format version %d, and all that it has is of version %d", one.formats.Needs, one.member.machine.Format())
	}
	c.until("the raise is made later", func() bool { return three.member.machine.Format() == format.ProposalHeaders })
}

// Members serve once the cluster version is set. By then the format must be the newest, whichever
// minority is down, or has never started.
func TestVersions_ANewClusterServesInTheNewestFormat(t *testing.T) {
	for _, started := range []int{3, 4, 5} {
		c := newSeats(t, 5, nil)
		for _, s := range c.members[:started] {
			s.open()
		}
		l := c.leader()
		c.until("it serves", func() bool { return l.member.machine.ClusterVersion() != "" })
		if got := l.member.machine.Format(); got != format.Newest {
			t.Errorf("%d of 5 members serve in format %d", started, got)
		}
	}
}

// upgradedWithoutThree upgrades members 1 and 2 of a cluster in the oldest format while 3 is down.
func upgradedWithoutThree(t *testing.T, threeHasRun bool) *testMember {
	c := newSeats(t, 3, nil)
	for _, s := range c.members {
		s.known = format.Oldest
	}
	c.testMember(1).open()
	c.testMember(2).open()
	if threeHasRun {
		c.testMember(3).open()
		c.testMember(3).apply(put("a", 0))
		c.testMember(3).kill()
	}
	c.leader()
	c.run(time.Second)
	for _, s := range c.members[:2] {
		s.kill()
		s.known = 0
		s.open()
	}
	l := c.leader()
	c.run(5 * time.Second)
	return l
}

func TestVersions_AMemberThatNeverStartedDoesNotHoldTheOldestFormat(t *testing.T) {
	upgradedWithoutThree(t, false).raised()
}

func TestVersions_AMemberThatHasRunHoldsTheOldestFormatUntilItIsRemoved(t *testing.T) {
	mark.Named("an inactive member whose removal is pending does not block the format upgrade").Expect(t)
	l := upgradedWithoutThree(t, true)
	if got := l.member.machine.Format(); got != format.Oldest {
		t.Fatalf("raised to %d while a member of the oldest build is down", got)
	}
	l.changed(logentry.Remove, 3)
	l.raised()
}

func TestVersions_ARestartDoesNotLogTheRaiseAgain(t *testing.T) {
	for _, size := range []int{1, 3} {
		c := newCluster(t, size, nil)
		c.leader()
		for _, s := range c.members {
			s.raised().kill()
			s.open()
			lines := strings.Join(s.raised().lines[port.Info], "\n")
			// The bootstrap raises the format, and the first leader does so again.
			if n := strings.Count(lines, "format version was raised"); n != 2 {
				t.Errorf("%d members: the raise was logged %d times, want 2:\n%s", size, n, lines)
			}
		}
	}
}
