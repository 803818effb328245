package node

import (
	"errors"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/format"
)

// A raise reaches one follower only, and is not committed. The others go on without it, one of them with an older build. The follower comes back and gets a
// snapshot, which takes the place of its log, the raise included. From then on it has nothing that the older build can't read.
func TestVersions_ARaiseThatASnapshotReplacesIsForgotten(t *testing.T) {
	c := newSeats(t, 5, func(config *core.Config) {
		config.CatchUpEntries, config.SnapshotEntries, config.RetainBytes, config.SegmentBytes = 2, 5, 1, 4096
	})
	two, five := c.testMember(2), c.testMember(5)
	five.known = format.Newest - 1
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
	restart(format.Newest)
	c.until("the raise is in the log of 2", func() bool { return two.formats.Needs == format.Newest })
	one.cut, two.cut, c.lose = true, true, nil
	restart(format.Newest - 1)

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
	if two.formats.Needs != format.Newest-1 {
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
	three.known = format.Newest - 1
	for _, s := range c.members {
		s.open()
	}
	one := c.elect(1)
	c.until("the common version is reached", func() bool { return one.member.machine.Format() == three.known })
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
	three.known = format.Newest
	three.open()
	dropped := func() uint64 { return one.member.proposals.Failures() }
	c.until("a raise is dropped", func() bool { return dropped() > 0 })
	if handed == 0 || one.member.env.Role() != core.Leader {
		t.Fatalf("handed over %d times, %v", handed, one.member.env.Role())
	}
	if one.formats.Needs != format.Newest-1 {
		t.Errorf("the leader needs format version %d, and all that it has is of version %d", one.formats.Needs, one.member.machine.Format())
	}
	c.until("the raise is made later", func() bool { return three.member.machine.Format() == format.Newest })
}

// Members serve once the cluster version is set. By then the format must be the newest, whichever
// minority is down, or has never started.
func TestVersions_ANewClusterServesInTheNewestFormat(t *testing.T) {
	for _, started := range []int{3, 4, 5} {
		c := newSeats(t, 5, nil)
		c.bootstrapWith(c.members[:started]...)
		l := c.leader()
		c.until("it serves", func() bool { return l.member.machine.ClusterVersion() != "" })
		if got := l.member.machine.Format(); got != format.Newest {
			t.Errorf("%d of 5 members serve in format %d", started, got)
		}
	}
}

// upgradeFormat12 stops a cluster whose format 12 is held, and starts these members with this
// build.
func upgradeFormat12(t *testing.T, upgraded ...port.MemberID) *cluster {
	c := newCluster(t, 3, format12)
	c.elect(1).apply(&pb.InternalRaftRequest{
		DowngradeInfoSet: &membershippb.DowngradeInfoSetRequest{Enabled: true, Ver: "3.6.0"}})
	c.testMember(1).fillKeys()
	for _, id := range upgraded {
		s := c.testMember(id)
		s.kill()
		s.known = format.Newest
		s.open()
	}
	return c
}

func TestFloor_IgnoresAHoldAndAnAbsentMember(t *testing.T) {
	c := upgradeFormat12(t, 1, 2, 3)
	c.testMember(3).kill()
	c.testMember(2).apply(put("more", 0))
	c.run(10 * time.Second)
	if s := c.testMember(2); s.member.machine.Format() != format.Floor || !s.holds("9") {
		t.Errorf("format %d; it has the old data: %v", s.member.machine.Format(), s.holds("9"))
	}
}

// The leader stands for 0.4.0, which serves in a held format.
func TestFloor_AFollowerSaysWhyItCannotServe(t *testing.T) {
	c := upgradeFormat12(t, 3)
	s := c.testMember(3)
	o := s.propose(put("refused", 0))
	c.testMember(1).apply(put("accepted", 0))
	c.run(10 * time.Second)
	if !errors.Is(o.err, core.ErrNotProposed) || !s.holds("accepted") || s.holds("refused") {
		t.Errorf("its proposal ends with %v; it follows: %v", o.err, s.holds("accepted"))
	}
	if lines := strings.Join(s.lines[port.Warn], "\n"); !strings.Contains(lines, "upgrade finish") {
		t.Errorf("its warnings are %q", lines)
	}
	// This leader cannot read the floor, so only the advice to upgrade it applies.
	for _, other := range c.members[:2] {
		other.kill()
		other.known = format.Newest
		other.open()
	}
	c.until("the advice works", func() bool { return s.member.machine.Format() >= format.Floor })
	s.apply(put("served", 0))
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
