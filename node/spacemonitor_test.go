package node

import (
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/quota"
	"github.com/detcd/detcd/node/space"
)

func TestShortage_OfMemoryRaisesTheAlarmUntilThereIsRoom(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.AlarmQuota = 1 << 30 })
	l := c.leader().raised()
	f, limit := c.testMember(l.id%3+1), space.Limit{}
	f.member.ports.Space = &quota.SpacePorts{Lane: f.member.ports.WatermarkLane,
		MemoryLimit: func() space.Limit { return limit }}
	for _, limit.Bytes = range []int64{1 << 30, 20_000, 1 << 30} {
		if limit.Bytes == 1<<30 && len(l.alarms()) == 0 {
			l.apply(large("a"))
		}
		c.run(6 * time.Second)
		short := limit.Bytes < 1<<30
		if f.member.Status().NeedsSpaceAlarm != short || (len(l.alarms()) == 1) != short {
			t.Errorf("with %d bytes, the alarms are %v", limit.Bytes, l.alarms())
		}
	}
}

// A start needs the log from where the newest snapshot on the disk began, also while the next one is
// being written.
func TestShortage_CountsTheLogFromTheSnapshotThatIsThere(t *testing.T) {
	c := newCluster(t, 1, nil)
	l := c.leader().raised()
	l.apply(large("a"))
	lane := l.hang(&l.member.ports.SnapshotLane)
	l.turn(l.member.storage.RenewSnapshot)
	l.apply(large("b"))
	during := l.member.storage.ReplayBytes()
	lane.release()
	c.run(time.Second)
	if after := l.member.storage.ReplayBytes(); during/10_000 != 2 || after/10_000 != 1 {
		t.Errorf("%d bytes while a snapshot is written, and %d after it", during, after)
	}
}

// The member lags by more than the request timeout, so it never learns that it has been published.
// It does make progress, so the leader leaves its alarm to it.
func TestShortage_AMemberThatIsTooSlowToJoinClearsItsAlarm(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) {
		c.AlarmQuota = 1 << 30
		c.RequestTimeout = 2 * time.Second
	})
	l := c.elect(1).raised()
	l.apply(large("a"))
	f, limit := c.testMember(2), space.Limit{Bytes: 20_000}
	f.kill()
	f.memoryLimit = func() space.Limit { return limit }
	f.open()
	c.until("the alarm is raised", func() bool { return len(f.alarms()) == 1 })
	f.kill()
	f.open()
	joined := f.join()
	c.delayAppends(f.id, 4*time.Second)
	limit.Bytes = 1 << 30
	c.run(3 * time.Second)
	if !f.member.spaceMonitor.KeepsAlarm() {
		t.Fatal("it judges its space by the state of an earlier run")
	}
	limit.Bytes = 20_000
	c.run(30 * time.Second)
	if len(l.alarms()) != 1 {
		t.Fatal("the alarm is cleared although the member is short of memory")
	}
	limit.Bytes = 1 << 30
	c.run(30 * time.Second)
	if *joined != 0 || len(l.alarms()) != 0 {
		t.Errorf("it has joined %d times, and the alarms are %v", *joined, l.alarms())
	}
}

// A member that catches up passes through states that the cluster has left behind.
func TestShortage_AJoiningMemberRaisesNoAlarmForAPastPeak(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) {
		c.AlarmQuota = 1 << 30
		c.RequestTimeout = 2 * time.Second
	})
	l := c.elect(1).raised()
	f := c.testMember(2)
	f.kill()
	f.memoryLimit = func() space.Limit { return space.Limit{Bytes: 20_000} }
	f.open()
	joined := f.join()
	c.delayAppends(f.id, 10*time.Second)
	c.run(25 * time.Second)
	if len(l.alarms()) != 0 {
		t.Fatal("the empty store does not fit")
	}
	l.apply(large("a"))
	c.run(2 * time.Second)
	l.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("a")}})
	l.apply(compact(3, true))
	for range 30 {
		c.run(time.Second)
		if *joined != 0 || len(l.alarms()) != 0 {
			t.Fatalf("it has joined %d times, and the alarms are %v", *joined, l.alarms())
		}
	}
}

// startBehind restarts member 2 with memory for less than one large value. It then catches up with
// ten of them, one at a time.
func startBehind(t *testing.T, limit *space.Limit) (c *cluster, joined *int) {
	c = newCluster(t, 3, func(c *core.Config) {
		c.AlarmQuota = 1 << 30
		c.Limits.AppendBytes, c.Limits.AppendsInFlight = 1, 1
	})
	l, f := c.elect(1).raised(), c.testMember(2)
	c.run(time.Second)
	f.kill()
	for range 10 {
		l.apply(large("a"))
	}
	f.memoryLimit = func() space.Limit { return *limit }
	f.open()
	c.delayAppends(f.id, 300*time.Millisecond)
	return c, f.join()
}

func TestShortage_AJoiningMemberStopsTakingData(t *testing.T) {
	for name, relieve := range map[string]func(*cluster, *space.Limit){
		"more memory": func(_ *cluster, limit *space.Limit) { limit.Bytes = 1 << 30 },
		"a compaction": func(c *cluster, _ *space.Limit) {
			c.testMember(1).apply(put("a", 0))
			c.testMember(1).compactsAll()
		},
		"the quorum needs it": func(c *cluster, _ *space.Limit) { c.testMember(3).kill() },
	} {
		limit := space.Limit{Bytes: 60_000}
		c, joined := startBehind(t, &limit)
		l, f := c.testMember(1), c.testMember(2)
		for range 20 {
			c.run(time.Second)
			l.apply(put("k", 0))
		}
		if used := f.member.machine.Memory(); used > limit.Bytes || *joined != 0 ||
			f.health().Cause != DiskFull || len(l.alarms()) > 0 {
			t.Fatalf("it uses %d bytes, and has %+v; the alarms are %v", used, f.health(), l.alarms())
		}
		relieve(c, &limit)
		c.run(time.Minute)
		needed := c.testMember(3).member == nil
		if *joined != 1 || (len(l.alarms()) > 0) != needed {
			t.Errorf("%s: it has joined %d times, and the alarms are %v", name, *joined, l.alarms())
		}
	}
}

// Values on disk keep the stored size up, while the keys that took the memory are gone.
func TestShortage_DeletingSmallKeysRescuesAJoiningMember(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) {
		c.AlarmQuota = 1 << 30
		c.Limits.AppendBytes, c.Limits.AppendsInFlight = 1, 1
	})
	l, f := c.elect(1).raised(), c.testMember(2)
	for i := range 60 {
		l.apply(putValue(fmt.Sprint("large", i), noiseOf(i, 60_000)))
	}
	c.run(5 * time.Second)
	f.turn(f.member.storage.RenewSnapshot)
	c.run(2 * time.Second)
	f.kill()
	for i := range 40 {
		txn := &pb.TxnRequest{}
		for j := range 100 {
			r := &pb.RequestOp_RequestPut{RequestPut: put(fmt.Sprint("small", i, j), 0).Put}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: r})
		}
		l.apply(&pb.InternalRaftRequest{Txn: txn})
	}
	f.memoryLimit = func() space.Limit { return space.Limit{Bytes: 1_000_000} }
	f.open()
	c.delayAppends(f.id, 300*time.Millisecond)
	joined := f.join()
	if c.run(time.Minute); f.health().Cause != DiskFull {
		t.Fatalf("it has %+v", f.health())
	}
	small := &pb.DeleteRangeRequest{Key: []byte("s"), RangeEnd: []byte("t")}
	l.apply(&pb.InternalRaftRequest{DeleteRange: small})
	l.compactsAll()
	if c.run(time.Minute); *joined != 1 || l.snapshotsSent != 1 {
		t.Errorf("it has %+v, after %d snapshots", f.health(), l.snapshotsSent)
	}
}

func TestShortage_AJoiningMemberWithEnoughMemoryIsNotDelayed(t *testing.T) {
	c, joined := startBehind(t, &space.Limit{Bytes: 1 << 20})
	for range 100 {
		c.run(tick)
		if c.testMember(2).health().Cause == DiskFull {
			t.Fatal("it has stopped")
		}
	}
	if *joined != 1 {
		t.Errorf("it has joined %d times", *joined)
	}
}

// delayAppends makes a member lag, while it answers heartbeats in time.
func (c *cluster) delayAppends(id port.MemberID, delay time.Duration) {
	c.lose = func(from, to port.MemberID, payload []byte) bool {
		delayed := to == id && isAppend(payload)
		if delayed {
			c.testMember(from).host.Clock().After(delay, func() { c.deliver(from, to, payload) })
		}
		return delayed
	}
}
