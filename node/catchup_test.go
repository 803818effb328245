package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/transfer"
	"github.com/detcd/detcd/node/wire"
)

// keepLittle has a member keep next to nothing of the log that it does not need itself.
func keepLittle(c *core.Config) {
	c.CatchUpEntries, c.CatchUpBytes, c.RetainBytes, c.SnapshotEntries, c.SegmentBytes = 2, 1, 1, 5, 4096
}

// keepOnDisk has a member keep next to nothing of the log in memory, and much on the disk.
func keepOnDisk(c *core.Config) {
	keepLittle(c)
	c.RetainBytes = 1 << 20
}

// level says that two members have applied the same.
func level(a, b *testMember) func() bool {
	return func() bool {
		x, _ := a.member.machine.Applied()
		y, _ := b.member.machine.Applied()
		return x == y
	}
}

// countSnapshots counts the transfers of a snapshot that are begun.
func (c *cluster) countSnapshots() *int {
	n, seen := 0, map[uint64]bool{}
	c.lose = func(_, _ port.MemberID, payload []byte) bool {
		if wire.Kind(payload) == wire.KindChunk {
			if stream, err := transfer.Stream(payload); err == nil && !seen[stream] {
				seen[stream] = true
				n++
			}
		}
		return false
	}
	return &n
}

func (s *testMember) fill(n int) {
	s.c.t.Helper()
	for i := range n {
		s.apply(put(fmt.Sprint("key", i%7, strings.Repeat("x", 100)), 0))
	}
}

// A follower that lacks more than memory holds gets it from the segments, though snapshots were taken meanwhile.
func TestCatchUp_FromTheSegments(t *testing.T) {
	c := newCluster(t, 3, keepOnDisk)
	l, f := c.elect(1), c.testMember(3)
	l.fill(10)
	sent := c.countSnapshots()
	f.cut = true
	l.fill(300)
	if kept := l.member.log.Cached(); kept > 2 {
		t.Fatalf("%d entries are in memory", kept)
	}
	f.cut = false
	c.until("the follower is level", level(l, f))
	if *sent != 0 {
		t.Errorf("%d snapshots were sent", *sent)
	}
	_, begun := l.member.log.CatchUps()
	if begun != 1 {
		t.Errorf("%d readers were begun", begun)
	}
	c.run(time.Second)
	if active, _ := l.member.log.CatchUps(); active != 0 {
		t.Error("the reader stays when nothing is left to read")
	}
}

func TestCatchUp_AnEmptyMemberGetsTheStateInsteadOfTheWAL(t *testing.T) {
	for _, inMemory := range []bool{false, true} {
		c := newCluster(t, 3, func(c *core.Config) {
			if !inMemory {
				keepOnDisk(c)
			}
		})
		l := c.elect(1).raised()
		l.fill(100)
		if floor := l.member.log.Floor(); floor != 0 {
			t.Fatalf("the WAL begins after entry %d", floor)
		}
		sent := c.countSnapshots()
		c.until("the learner has caught up", level(l, l.addLearner()))
		if (*sent == 0) != inMemory {
			t.Errorf("entries in memory: %v; %d snapshots were sent", inMemory, *sent)
		}
	}
}

// What gets lost on the way is sent again.
func TestCatchUp_OverALossyNetwork(t *testing.T) {
	c := newCluster(t, 3, keepOnDisk)
	l, f := c.elect(1), c.testMember(3)
	l.fill(10)
	f.cut = true
	l.fill(300)
	f.cut = false
	n := 0
	c.lose = func(from, to port.MemberID, payload []byte) bool {
		if wire.Kind(payload) == wire.KindChunk {
			t.Fatal("a snapshot is sent")
		}
		n++
		return (from == f.id || to == f.id) && n%4 == 0
	}
	c.until("the follower is level", level(l, f))
}

// A new leader knows nothing of the follower and probes where the logs part; the follower has entries of a term that came to nothing.
func TestCatchUp_FromAnotherLeader(t *testing.T) {
	c := newCluster(t, 3, keepOnDisk)
	f := c.elect(3)
	f.fill(10)
	f.cut = true
	for range 5 {
		f.propose(put("lost", 0))
	}
	f.turn(func() { f.member.Propose(core.Priority{}, put("lost", 0), func(core.Applied, error) {}) })
	c.run(50 * time.Millisecond)
	l := c.elect(1)
	l.fill(200)
	l = c.elect(2)
	l.fill(50)
	sent := c.countSnapshots()
	f.cut = false
	c.until("the former leader is level", level(l, f))
	if *sent != 0 {
		t.Errorf("%d snapshots were sent", *sent)
	}
	if f.member.machine.StateHash() != l.member.machine.StateHash() {
		t.Error("the states differ")
	}
}

// While a snapshot travels, and until its receiver is level, the entries after it stay, whatever the bounds say: a second is not needed.
func TestCatchUp_OneSnapshotIsEnough(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) {
		keepLittle(c)
		c.ChunkBytes = 100
	})
	l, f := c.elect(1), c.testMember(3)
	for i := range 100 {
		l.apply(put(fmt.Sprint("key", i), 0))
	}
	f.cut = true
	l.fill(200)
	c.run(transfer.GiveUpTicks * tick)
	l.fill(50)
	sent := c.countSnapshots()
	f.cut = false
	writes, stop := 0, false
	var write func(core.Applied, error)
	write = func(core.Applied, error) {
		if writes++; stop {
			return
		}
		l.member.Propose(core.Priority{}, put(fmt.Sprint("key", writes%7, strings.Repeat("x", 100)), 0), write)
	}
	l.turn(func() {
		for range 10 {
			write(core.Applied{}, nil)
		}
	})
	c.until("a snapshot is sent", func() bool { return *sent > 0 })
	before := writes
	c.until("the follower is nearly level under load", func() bool {
		x, _ := l.member.machine.Applied()
		y, _ := f.member.machine.Applied()
		return x-y < 20 || *sent > 1
	})
	if writes-before < 100 {
		t.Fatalf("only %d writes came meanwhile: that proves nothing", writes-before)
	}
	stop = true
	c.run(2 * time.Second)
	if *sent != 1 {
		t.Errorf("%d snapshots were sent", *sent)
	}
	kept := l.bytesOf("wal-")
	if usual := l.member.storage.Stats().RetainBytes; kept > usual+3*4096 {
		t.Errorf("%d bytes of the log are kept when nobody wants them, instead of %d", kept, usual)
	}
}

// Where the disk gives the old entries up, or they are damaged, a snapshot does it.
func TestCatchUp_FallsBackToASnapshot(t *testing.T) {
	oldestSegments := func(l *testMember) []string {
		names, _ := l.disk.List()
		isSegment := func(name string) bool { return strings.HasPrefix(name, "wal-") }
		return names[slices.IndexFunc(names, isSegment):][:2]
	}
	for name, spoil := range map[string]func(l *testMember){
		"no room": func(l *testMember) { l.disk.Spare = 1 },
		"damaged": func(l *testMember) {
			for _, name := range oldestSegments(l) {
				clear(l.disk.Content(name)[200:])
			}
		},
		"I/O error": func(l *testMember) {
			for _, name := range oldestSegments(l) {
				l.disk.MakeUnreadable(name, 200)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, keepOnDisk)
			l, f := c.elect(1), c.testMember(3)
			l.fill(10)
			f.cut = true
			l.fill(200)
			spoil(l)
			l.fill(60)
			sent := c.countSnapshots()
			f.cut = false
			c.until("the follower is level", level(l, f))
			if *sent != 1 {
				t.Errorf("%d snapshots were sent", *sent)
			}
		})
	}
}

// Damage in the oldest segments is no reason to send a snapshot to a follower that lacks newer entries only.
func TestCatchUp_DamageConcernsWhoLacksThatOnly(t *testing.T) {
	c := newCluster(t, 5, keepOnDisk)
	l, far, near := c.elect(1), c.testMember(4), c.testMember(5)
	l.fill(10)
	far.cut = true
	l.fill(200)
	near.cut = true
	l.fill(100)
	segments := l.member.log.Segments()
	names, _ := l.disk.List()
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "wal-") })
	for _, name := range names[:len(segments)/3] {
		clear(l.disk.Content(name)[200:])
	}
	sent := c.countSnapshots()
	far.cut = false
	c.until("who lacks what is damaged is level", level(l, far))
	if *sent != 1 {
		t.Fatalf("%d snapshots were sent to who lacks what is damaged", *sent)
	}
	near.cut = false
	c.until("who lacks newer entries is level", level(l, near))
	if *sent != 1 {
		t.Errorf("%d snapshots were sent to who lacks newer entries only", *sent-1)
	}
}

// A leader that was started anew has what its segments held before, and does not send a snapshot for it.
func TestCatchUp_FromALeaderThatRestarted(t *testing.T) {
	c := newCluster(t, 3, keepOnDisk)
	l, f := c.elect(1), c.testMember(3)
	l.fill(80) // past the first segment, which has entries of other terms
	f.cut = true
	l.fill(300)
	for _, s := range c.members[:2] {
		s.kill()
	}
	for _, s := range c.members[:2] {
		s.open()
	}
	l = c.leader()
	log := l.member.log
	if cachedAfter := log.DurableIndex() - uint64(log.Cached()); log.Floor()+100 > cachedAfter {
		t.Fatalf("the log begins at %d, memory at %d: that proves nothing", log.Floor(), cachedAfter)
	}
	sent := c.countSnapshots()
	f.cut = false
	c.until("the follower is level", level(l, f))
	if *sent != 0 {
		t.Errorf("%d snapshots were sent", *sent)
	}
}
