package node

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/quota"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/statemachine/logentry"
)

// newMeasuredCluster returns three members that monitor their disks. Member 1 leads.
func newMeasuredCluster(t *testing.T, changes ...func(*core.Config)) *cluster {
	c := newCluster(t, 3, func(c *core.Config) {
		c.AlarmQuota = 1 << 30
		for _, change := range changes {
			change(c)
		}
	})
	c.elect(1).raised().apply(large("a"))
	for _, s := range c.members {
		s.size = 1 << 30
		s.member.ports.Space = &quota.SpacePorts{Lane: s.member.ports.WatermarkLane,
			MemoryLimit: func() space.Limit { return space.Limit{Bytes: space.Unbounded} }}
	}
	c.run(2 * time.Second)
	return c
}

// With WAL segments of 1 MiB, a disk with noSpace is full, and one with littleSpace only low.
const noSpace, littleSpace = 1, 560 << 10

func (s *testMember) leaveFree(bytes int64) { s.size = s.bytesOf("") + bytes }

func (s *testMember) removeStrictly(id port.MemberID) error {
	o := &outcome[core.Applied]{}
	change := logentry.MemberChange{
		Kind: logentry.Remove, Member: logentry.MemberInfo{ID: uint64(id)},
	}
	s.turn(func() { s.member.ChangeMembers(membership.Change{MemberChange: change, Strict: true}, o.is(s.c)) })
	s.c.until("the removal is answered", o.come)
	return o.err
}

func TestFullDisk_RaisesTheAlarmOnlyWithoutAQuorum(t *testing.T) {
	c := newMeasuredCluster(t)
	full := c.testMember(1)
	full.leaveFree(noSpace)
	c.run(6 * time.Second)
	last := c.leader().apply(large("b"))
	c.run(time.Second)
	if full.leads() || full.health().Cause != DiskFull || len(c.leader().alarms()) > 0 ||
		full.member.log.LastIndex() >= last.Index {
		t.Fatalf("the full member has %+v, and the alarms are %v", full.health(), c.leader().alarms())
	}
	c.testMember(2).leaveFree(noSpace)
	c.run(6 * time.Second)
	if len(c.leader().alarms()) == 0 || full.health().Cause != Healthy {
		t.Fatalf("with two of three disks full, the first has %+v, and the alarms are %v",
			full.health(), c.leader().alarms())
	}
	full.size = 1 << 30
	c.testMember(2).size = 1 << 30
	c.run(10 * time.Second)
	if len(c.leader().alarms()) > 0 || full.member.Status().Applied < last.Index {
		t.Fatalf("with space it has %+v, and the alarms are %v", full.health(), c.leader().alarms())
	}
}

func TestFullDisk_ALeaderThatTheQuorumNeedsKeepsItsClients(t *testing.T) {
	c := newMeasuredCluster(t)
	c.testMember(2).leaveFree(noSpace)
	c.run(6 * time.Second)
	l := c.testMember(1)
	l.leaveFree(noSpace)
	for range 600 {
		c.run(5 * time.Millisecond)
		if l.health().Cause == DiskFull {
			t.Fatal("the leader sheds its clients, although no quorum goes on without it")
		}
	}
}

func TestFullDisk_TheLeaderLeavesForASlowerDisk(t *testing.T) {
	c := newMeasuredCluster(t)
	l := c.testMember(1)
	c.testMember(2).stall(700 * time.Millisecond)
	c.testMember(3).stall(700 * time.Millisecond)
	l.apply(put("k", 0))
	l.leaveFree(noSpace)
	for i := 0; l.leads(); i++ {
		if i > 20 {
			t.Fatalf("it still leads, with %+v", l.health())
		}
		l.propose(put("k", 0))
		c.run(time.Second)
	}
}

func TestFullDisk_ALowMemberServesAndCounts(t *testing.T) {
	c := newMeasuredCluster(t)
	low := c.testMember(2)
	low.leaveFree(littleSpace)
	c.run(6 * time.Second)
	low.apply(put("k", 0))
	if low.member.spaceMonitor.Level() != core.Low || low.health().Cause != Healthy ||
		len(low.alarms()) > 0 {
		t.Fatalf("the low member has %+v, and the alarms are %v", low.health(), low.alarms())
	}
	if err := low.removeStrictly(3); err != nil {
		t.Errorf("removing a member beside it: %v", err)
	}
}

// 50 MB beside segments of 64 MiB would do for etcd too.
func TestFullDisk_MostOfASegmentIsEnoughWhileAnotherMemberIsDown(t *testing.T) {
	c := newMeasuredCluster(t)
	c.testMember(2).leaveFree(780 << 10)
	c.testMember(3).kill()
	for range 20 {
		c.run(500 * time.Millisecond)
		c.testMember(1).apply(put("k", 0))
		if alarms := c.testMember(1).alarms(); len(alarms) > 0 {
			t.Fatalf("the alarms are %v", alarms)
		}
	}
}

// The full member has no space for its backlog, so it must not be called back for the alarm.
func TestFullDisk_StaysOutWhileASecondDiskIsOnlyLow(t *testing.T) {
	c := newMeasuredCluster(t)
	l, full := c.testMember(1), c.testMember(2)
	full.leaveFree(noSpace)
	c.run(3 * time.Second)
	last := l.apply(large("b"))
	c.testMember(3).leaveFree(littleSpace)
	c.run(10 * time.Second)
	alarms := l.alarms()
	if len(alarms) != 1 || alarms[0] != 3 || full.member.log.LastIndex() >= last.Index {
		t.Fatalf("the full member has %+v, and the alarms are %v", full.health(), alarms)
	}
}

func TestFullDisk_IsNotCountedAsAvailable(t *testing.T) {
	c := newMeasuredCluster(t)
	c.testMember(2).leaveFree(noSpace)
	c.run(6 * time.Second)
	for _, s := range c.members {
		if err := s.removeStrictly(3); !errors.Is(err, rpctypes.ErrGRPCUnhealthy) {
			t.Fatalf("removing a healthy member at member %d: error %v", s.id, err)
		}
	}
	if err := c.testMember(3).removeStrictly(2); err != nil {
		t.Errorf("removing the full member: %v", err)
	}
}

func TestFullDisk_RecoversAfterACompaction(t *testing.T) {
	mark.Named("a full follower is sent a snapshot that frees its disk").Expect(t)
	c := newMeasuredCluster(t, func(c *core.Config) {
		c.SnapshotBytes, c.Limits.ValueFileBytes, c.Limits.ValueMemory = 1<<20, 100_000, 20_000
	})
	l, full := c.testMember(1), c.testMember(2)
	full.size = 6400 << 10
	full.member.ports.Space.SeparateWAL = true // or all files of its one directory would count as WAL
	random := rand.NewChaCha8([32]byte{})
	overwrite := func() core.Applied {
		r := large("a")
		_, _ = random.Read(r.Put.Value)
		c.run(50 * time.Millisecond)
		return l.apply(r)
	}
	for i := 0; i < 2000 && full.health().Cause != DiskFull; i++ {
		overwrite()
		if full.health().Cause == DiskFull {
			c.run(30 * time.Second) // its own snapshot may free a WAL segment
		}
	}
	if full.health().Cause != DiskFull || l.snapshotsSent > 0 {
		t.Fatalf("before the compaction it has %+v, after %d snapshots", full.health(), l.snapshotsSent)
	}
	before := full.member.env.RaftHardState()
	l.apply(compact(l.member.machine.Revision(), true))
	c.until("it is healthy", func() bool { return full.health().Cause == Healthy })
	last := overwrite()
	c.until("it takes entries", func() bool { return full.member.Status().Applied >= last.Index })
	after := full.member.env.RaftHardState()
	if l.snapshotsSent != 1 || after.Term != before.Term || after.Vote != before.Vote {
		t.Errorf("after %d snapshots it has %+v; it had %+v", l.snapshotsSent, after, before)
	}
}

func TestFullDisk_TheLeaderSendsItNothingThatFreesNoSpace(t *testing.T) {
	c := newMeasuredCluster(t)
	l, full := c.testMember(1), c.testMember(2)
	l.member.env.Config().CatchUpEntries = 10
	full.leaveFree(noSpace)
	c.run(3 * time.Second)
	var last core.Applied
	for range 200 {
		last = l.apply(large("a"))
		c.run(50 * time.Millisecond)
	}
	if _, total := l.member.log.CatchUps(); total > 0 || l.snapshotsSent > 0 {
		t.Errorf("the leader began %d catch-ups, and sent %d snapshots", total, l.snapshotsSent)
	}
	full.size = 1 << 30
	c.until("it catches up", func() bool { return full.member.Status().Applied >= last.Index })
}

func TestHandover_AStalledLeaderLeavesWhenAllDisksAreLow(t *testing.T) {
	c := newMeasuredCluster(t)
	for _, s := range c.members {
		s.leaveFree(noSpace)
	}
	c.run(8 * time.Second)
	l := c.leader()
	l.stall(time.Minute)
	l.propose(put("k", 0))
	c.run(3 * time.Second)
	if l.member.Status().Leader == l.id {
		t.Fatalf("it still leads, with %+v", l.health())
	}
}

// A member that catches up writes much more between two measurements than its margin.
func TestFullDisk_ACatchUpStopsBeforeTheDiskOverflows(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for _, free := range []int64{3400 << 10, 30 << 20} {
		c := newMeasuredCluster(t, func(c *core.Config) { c.Limits.AppendBytes = 64 << 10 })
		l, f := c.testMember(1), c.testMember(2)
		f.member.ports.Space.SeparateWAL = true
		f.member.ports.Space.Lane = f.host.Lane(50*time.Millisecond, 50*time.Millisecond)
		f.cut = true
		var last core.Applied
		for i := range 600 {
			last = l.apply(putValue("a", incompressible(i, 10_000)))
		}
		f.leaveFree(free)
		c.run(2 * time.Second)
		f.cut = false
		c.run(20 * time.Second)
		missed := int64(last.Index - f.member.log.LastIndex())
		fits := free > 6<<20
		if (600-missed)*10_000 > free || fits != (missed == 0) ||
			fits != (f.health().Cause == Healthy) {
			t.Errorf("with %d bytes free, it missed %d entries, and has %+v", free, missed, f.health())
		}
	}
}

func TestFullDisk_AFarLeaderLeaves(t *testing.T) {
	c := newMeasuredCluster(t)
	l := c.testMember(1)
	load := func(n int) {
		for range n {
			c.testMember(2).propose(put("k", 0))
			c.run(50 * time.Millisecond)
		}
	}
	c.moveFarAway(1)
	load(300)
	if !l.leads() || l.timesLogged("transferring leadership") > 0 {
		t.Fatal("a far leader that serves has tried to leave")
	}
	l.leaveFree(noSpace)
	load(100)
	if l.leads() {
		t.Errorf("it still leads, with %+v", l.health())
	}
}

// makeDistant slows the links of a member, or with 0 all, in steps, so that the leader stays.
func (c *cluster) makeDistant(id port.MemberID, rtt time.Duration) {
	const step = 200 * time.Millisecond
	for d := step; d <= rtt; d += step {
		c.delay(id, d)
		c.run(2 * time.Second)
	}
	if h := c.testMember(max(id, 1)).health(); !c.testMember(1).leads() || h.Cause != NoQuorum {
		c.t.Fatalf("member 1 no longer leads, or member %d is not distant: %+v", id, h)
	}
}

// The verdict DiskFull ends watches and lock waits, which would otherwise wait on a frozen state.
func TestFullDisk_IsNotHiddenByASlowLink(t *testing.T) {
	c := newMeasuredCluster(t)
	f := c.testMember(3)
	c.makeDistant(f.id, 1800*time.Millisecond)
	f.leaveFree(400 << 10)
	c.run(5 * time.Second)
	if h := f.health(); h.Cause != DiskFull || !h.SlowLink || !c.testMember(1).member.health.IsFull(f.id) {
		t.Errorf("it has %+v, and the leader knows %v", h, c.testMember(1).member.PeerHealth())
	}
}

func TestFullDisk_StopsNoWritesUnderADistantLeader(t *testing.T) {
	for _, rtt := range []time.Duration{1600, 3000, 5000} {
		for _, id := range []port.MemberID{1, 3} {
			c := newMeasuredCluster(t)
			c.makeDistant(1, rtt*time.Millisecond)
			full := c.testMember(id)
			full.leaveFree(400 << 10)
			c.run(40 * time.Second)
			if full.leads() || full.health().Cause != DiskFull || len(c.leader().alarms()) > 0 {
				t.Fatalf("%d ms: member %d has %+v, and the alarms are %v",
					rtt, id, full.health(), c.leader().alarms())
			}
			if c.testMember(1).leads() && full.health().Has(NoQuorum) {
				t.Errorf("%d ms: it sends renewals to members that are as late", rtt)
			}
			c.leader().apply(put("new", 0))
		}
	}
}

// With such round trips, no election would succeed.
func TestFullDisk_TheLeaderStaysIfAllAreDistant(t *testing.T) {
	c := newMeasuredCluster(t)
	c.makeDistant(0, 1800*time.Millisecond)
	l := c.testMember(1)
	l.leaveFree(400 << 10)
	c.run(20 * time.Second)
	if !l.leads() || len(l.alarms()) == 0 || l.timesLogged("transferring leadership") > 0 {
		t.Errorf("it leads: %v, with %+v and the alarms %v", l.leads(), l.health(), l.alarms())
	}
}

func TestFullDisk_HidesNoPartition(t *testing.T) {
	c := newMeasuredCluster(t)
	f := c.testMember(3)
	f.leaveFree(400 << 10)
	c.until("it is full", f.member.health.RefusesEntries)
	c.lose = func(from, _ port.MemberID, _ []byte) bool { return from == f.id }
	c.run(2 * time.Second)
	if h := f.health(); h.Cause != DiskFull || !h.Has(NoQuorum) || h.SlowLink {
		t.Errorf("it only hears the leader, but has %+v", h)
	}
	c.lose = func(_, _ port.MemberID, _ []byte) bool { return true }
	c.run(2 * time.Second)
	if h := f.health(); h.Cause != NoQuorum {
		t.Errorf("it may be the last survivor, but has %+v", h)
	}
}

func TestFullDisk_ACatchUpOutlivesAHungMeasurement(t *testing.T) {
	c := newMeasuredCluster(t)
	l, f := c.testMember(1), c.testMember(2)
	f.leaveFree(20 << 20)
	c.run(2 * time.Second)
	f.member.ports.Space.Lane = f.host.Lane(time.Hour, time.Hour)
	for i := range 600 {
		l.apply(putValue("a", incompressible(i, 10_000)))
	}
	f.cut = true
	last := l.apply(put("k", 0))
	f.cut = false
	c.until("it catches up", func() bool { return f.member.log.LastIndex() >= last.Index })
}
