package node

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/store"
)

// stretch is how many values these tests damage: more than are asked for at a time.
const stretch = 300

// stretched is a cluster whose values are all damaged on some members. Nobody knows it yet.
func stretched(t *testing.T, damaged ...port.MemberID) *cluster {
	c := newCluster(t, 3, func(c *core.Config) {
		outsiding(c)
		c.Limits.ValueFileBytes = 1 << 20
	})
	c.elect(1)
	c.filled(stretch)
	for _, id := range damaged {
		if n := c.testMember(id).spoil(1); n != stretch {
			t.Fatalf("%d values are in the first file", n)
		}
	}
	return c
}

// awaitAll reads all values as a range does, and waits once. It returns how long that took.
func (s *testMember) awaitAll() time.Duration {
	s.c.t.Helper()
	_, err := s.member.machine.Published().CheckValues(0, math.MaxInt64)
	began, over := s.c.now(), false
	s.turn(func() { s.member.AwaitValue(err.(*store.ValueError), func() { over = true }) })
	s.c.until("the wait is over", func() bool { return over })
	return s.c.since(began)
}

func TestValueRepair_AReaderWaitsOnceForAllThatItHasMet(t *testing.T) {
	for _, away := range []port.MemberID{1, 3} {
		c := stretched(t, 2)
		s := c.testMember(2)
		c.testMember(away).cut = true
		if took := s.awaitAll(); took > 2*time.Second {
			t.Errorf("without member %d it has waited for %v", away, took)
		}
		if got := s.unreadable(stretch); len(got) > 0 {
			t.Errorf("without member %d, %d values can't be read", away, len(got))
		}
		if n := len(s.lines[port.Error]); n > integrity.MaxLoggedValues+1 {
			t.Errorf("%d errors are logged", n)
		}
	}
}

// One member lacks the values, too, and the other one is down. It is not waited for again and again.
func TestValueRepair_GivesUpManyValuesAsSoonAsFew(t *testing.T) {
	c := stretched(t, 1, 2)
	s := c.testMember(2)
	c.testMember(3).cut = true
	if took := s.awaitAll(); took > 4*time.Second {
		t.Errorf("it has waited for %v", took)
	}
	c.testMember(3).cut = false
	c.run(integrity.RetryTicks * s.member.env.Config().TickInterval)
	if s.awaitAll(); len(s.unreadable(stretch)) > 0 {
		t.Error("the member that has the values is back, and they can't be read")
	}
}

func TestValueRepair_OneDamagedValueHasAllFound(t *testing.T) {
	c := stretched(t, 2)
	s := c.testMember(2)
	if _, err := s.member.machine.Published().ValueAt([]byte("k0100"), store.Revision{Main: 102}); err == nil {
		t.Fatal("the value is intact")
	}
	c.run(5 * time.Second)
	c.testMember(1).cut, c.testMember(3).cut = true, true
	s.reopened()
	if got := s.unreadable(stretch); len(got) > 0 {
		t.Errorf("after a restart, %d values can't be read", len(got))
	}
}

// What others send waits in memory for a disk that takes nothing. Readers are not kept waiting
// for that without end.
func TestValueRepair_TakesBoundedMemory(t *testing.T) {
	c := stretched(t, 2)
	s := c.testMember(2)
	const most = 10_000
	s.member.env.Config().Limits.RepairBytes = most
	lane := s.hang(&s.member.ports.SnapshotLane)
	s.awaitAll()
	if bytes := s.member.machine.ValuesInMemory(); bytes < most/2 || bytes > most {
		t.Errorf("%d bytes of values are in memory", bytes)
	}
	lane.release()
	c.until("all is repaired", func() bool { return len(s.repaired) == stretch })
}

// Members have lost different stretches. Only what all have lost is lost.
func TestValueRepair_LosesOnlyWhatAllHaveLost(t *testing.T) {
	c := stretched(t)
	for i, s := range c.members {
		pieces := s.member.machine.Published().Extents(1)
		slices.SortFunc(pieces, func(a, b store.Moving) int { return int(a.Offset - b.Offset) })
		from, to := pieces[50*i], pieces[102+50*i]
		clear(s.disk.Content("values-0000000000000001.val")[from.Offset:to.Offset])
	}
	for _, s := range c.members {
		s.awaitAll() // which ends at once if the first value is known to be lost
		c.run(time.Second)
		if got := fmt.Sprint(s.unreadable(stretch)); got != "[100 101]" {
			t.Errorf("member %d can't read %s", s.id, got)
		}
	}
}

// The only member with intact values has a slow disk, and all others request them at once. Its
// backlog is far longer than the timeout of a request.
func TestValueRepair_WaitsForABusyPeer(t *testing.T) {
	mark.Named("requests for a value time out at a peer that responds about others").Expect(t)
	const n = 40
	c := newCluster(t, 5, func(c *core.Config) {
		outsiding(c)
		c.Limits.ValueFileBytes = 1 << 20
	})
	source := c.elect(1)
	c.filled(n)
	read := 2 * source.member.env.Config().TickInterval
	source.member.ports.HistoryLane = source.host.Lane(read, read)
	damaged := c.members[1:]
	for _, s := range damaged {
		s.spoil(1)
		s.unreadable(n) // reports the damage
	}
	c.until("all values are repaired", func() bool {
		repaired := true
		for _, s := range damaged {
			if _, lost := s.member.valueRepair.Outstanding(); lost > 0 {
				t.Fatalf("member %d has given up %d values", s.id, lost)
			}
			repaired = repaired && len(s.repaired) == n
		}
		return repaired
	})
}

// A peer keeps responding, but never about the damaged value. The attempt still ends.
func TestValueRepair_DoesNotWaitForeverForABusyPeer(t *testing.T) {
	c := newCluster(t, 3, outsiding)
	s := c.elect(1)
	c.filled(1)
	c.lose = func(_, _ port.MemberID, payload []byte) bool { return wire.Kind(payload) == wire.KindValue }
	s.spoil(1)
	s.unreadable(1) // reports the damage
	// A response about revision 0, with an empty key.
	other := append([]byte{wire.KindValue, integrity.ValueGone}, make([]byte, 3*8)...)
	for ticks := 0; ; ticks++ {
		if _, lost := s.member.valueRepair.Outstanding(); lost > 0 {
			if ticks < 500 {
				t.Errorf("the value was given up after %d ticks", ticks)
			}
			return
		}
		if ticks > 700 {
			t.Fatal("the attempt does not end")
		}
		s.turn(func() {
			if err := s.member.valueRepair.Receive(2, other); err != nil {
				t.Error(err)
			}
		})
		c.run(s.member.env.Config().TickInterval)
	}
}

// All members have lost the values on disk. One still has them cached, and that saves them.
func TestValueRepair_UsesTheMembersOwnCache(t *testing.T) {
	c := stretched(t)
	s := c.testMember(2)
	s.member.env.Config().Limits.CacheBytes = 1 << 30
	c.run(time.Second)
	all := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
	result, err := s.member.machine.Published().Range(all)
	if err != nil || result.Load() != nil {
		t.Fatal("the values cannot be read:", err)
	}
	for _, other := range c.members {
		other.spoil(1)
	}
	s.awaitAll()
	c.run(5 * time.Second)
	s.member.env.Config().Limits.CacheBytes = 0
	s.reopened()
	if got := s.unreadable(stretch); len(got) > 0 {
		t.Errorf("after a restart, %d values can't be read", len(got))
	}
}
