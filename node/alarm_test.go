package node

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

func raise(whose port.MemberID) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: uint64(whose), Alarm: pb.AlarmType_NOSPACE}}
}

// alarms are those that a member knows of, by whose they are.
func (s *testMember) alarms() (whose []port.MemberID) {
	for _, a := range s.member.machine.Published().Alarms() {
		whose = append(whose, port.MemberID(a.GetMemberID()))
	}
	return whose
}

func large(key string) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: make([]byte, 10_000)}}
}

// A deletion makes no room yet: the value can still be read at an older revision.
func TestAlarmClearer_TheAlarmEndsOnceACompactionHasMadeRoom(t *testing.T) {
	for _, quota := range []int64{10_000, 0} {
		c := newCluster(t, 3, func(c *core.Config) { c.AlarmQuota = quota })
		l := c.leader()
		f := c.testMember(l.id%3 + 1)
		l.apply(large("a"))
		l.apply(raise(f.id))
		l.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("a")}})
		c.run(5 * time.Second)
		if len(l.alarms()) != 1 {
			t.Fatalf("quota %d: the alarms are %v, and there is no room", quota, l.alarms())
		}
		l.apply(compact(l.member.machine.Revision(), false))
		c.run(5 * time.Second)
		if left := len(l.alarms()); left != 0 && quota > 0 || left != 1 && quota == 0 {
			t.Errorf("quota %d: the alarms are %v", quota, l.alarms())
		}
	}
}

// The leader does it for a member that is away, and for who is none.
func TestAlarmClearer_ForWhomTheLeaderDoesIt(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.AlarmQuota = 10_000 })
	l := c.leader()
	away := c.testMember(l.id%3 + 1)
	away.kill()
	l.apply(raise(away.id))
	l.apply(raise(77))
	l.apply(raise(0)) // a person's
	c.run(5 * time.Second)
	if left := l.alarms(); len(left) != 1 || left[0] != 0 {
		t.Errorf("the alarms are %v, want that of nobody", left)
	}
}

// raft forgets with each check of its quorum which members it has heard of. That makes none of them one
// that is away.
func TestAlarmClearer_TheLeaderLeavesItToMembersThatAreThere(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.AlarmQuota = 10_000 })
	l := c.leader()
	f := c.testMember(l.id%3 + 1)
	f.member.space = fixedVerdict{space: true}
	l.apply(raise(f.id))
	if c.run(10 * time.Second); len(l.alarms()) != 1 {
		t.Errorf("the alarms are %v, and a member that is there has no room", l.alarms())
	}
}

// Room under the quota is not enough where there is none in memory, or on the disk.
func TestAlarmClearer_TheAlarmStaysWhileTheMemberIsShortOfSpace(t *testing.T) {
	c := newCluster(t, 1, func(c *core.Config) { c.AlarmQuota = 10_000 })
	l := c.leader()
	l.member.space = fixedVerdict{space: true}
	l.apply(raise(l.id))
	if c.run(5 * time.Second); len(l.alarms()) != 1 {
		t.Fatalf("the alarms are %v, and there is no room", l.alarms())
	}
	l.member.space = fixedVerdict{space: false}
	if c.run(5 * time.Second); len(l.alarms()) != 0 {
		t.Errorf("the alarms are %v, and there is room", l.alarms())
	}
}

// A script lists the alarms, makes room, and disarms those that it has listed: in time, or too late.
func TestAlarmClearer_AScriptFindsTheAlarmAndMayDisarmIt(t *testing.T) {
	c := newCluster(t, 1, func(c *core.Config) { c.AlarmQuota = 10_000 })
	l := c.leader()
	l.apply(raise(0)) // a person's, which stays
	disarm := raise(l.id)
	disarm.Alarm.Action = pb.AlarmRequest_DEACTIVATE
	for _, wait := range []time.Duration{2 * time.Second, 5 * time.Second, 2 * time.Second} {
		l.apply(raise(l.id))
		c.run(wait)
		if up := len(l.alarms()) == 2; up != (wait == 2*time.Second) {
			t.Errorf("after %v with room the alarms are %v", wait, l.alarms())
		}
		l.apply(disarm)
		c.run(time.Second)
	}
}

// A member whose WAL hangs answers heartbeats, but does not apply the compaction that frees space.
func TestAlarm_OfAHungMemberIsCleared(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.AlarmQuota = 10_000 })
	l := c.leader()
	hung := c.testMember(l.id%3 + 1)
	l.apply(large("a"))
	l.apply(raise(hung.id))
	c.run(time.Second)
	hung.stall(time.Hour)
	l.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("a")}})
	c.run(5 * time.Second)
	if len(l.alarms()) != 1 {
		t.Fatalf("alarms before the compaction: %v, want one", l.alarms())
	}
	l.apply(compact(l.member.machine.Revision(), false))
	c.run(25 * time.Second)
	if hung.compacted() != 0 {
		t.Fatal("the hung member applied the compaction, so it could clear its own alarm")
	}
	if len(l.alarms()) != 0 {
		t.Errorf("alarms after the compaction: %v, want none", l.alarms())
	}
}

// The match index of an idle member does not move, and that of a slow one under load is always
// behind. Neither member is hung.
func TestAlarm_OfAMemberThatKeepsUpStays(t *testing.T) {
	for _, test := range []struct {
		name  string
		load  bool
		fsync time.Duration
	}{
		{"idle", false, 0},
		{"under load", true, 0},
		{"under load with a slow WAL", true, 3 * tick},
		{"under load with fsyncs of three election timeouts", true, 30 * tick},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster(t, 3, func(c *core.Config) { c.AlarmQuota = 10_000 })
			l := c.leader()
			f := c.testMember(l.id%3 + 1)
			f.member.space = fixedVerdict{space: true}
			f.slowWAL(test.fsync)
			l.apply(raise(f.id))
			for range 600 {
				if test.load {
					l.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("a")}})
				}
				c.run(tick / 2)
				if len(l.alarms()) != 1 {
					t.Fatalf("alarms at %v: %v, want that of member %v", c.now(), l.alarms(), f.id)
				}
			}
		})
	}
}

// The match index does not move during a snapshot transfer, however well that goes.
func TestAlarm_OfAMemberThatReceivesASnapshotStays(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) {
		keepLittle(c)
		c.AlarmQuota = 1 << 30
		c.ChunkBytes = 64
	})
	l, f := c.elect(1), c.testMember(3)
	f.member.space = fixedVerdict{space: true}
	f.cut = true
	l.outpace()
	f.stall(time.Second)
	f.cut = false
	installing := f.member.storage.Transfers().Installing
	c.until("the transfer begins", installing)
	l.apply(raise(f.id))
	c.run(35 * time.Second)
	if !installing() || len(l.alarms()) != 1 {
		t.Errorf("installing: %t, alarms: %v; want true, and one", installing(), l.alarms())
	}
}
