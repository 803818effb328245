package node

import (
	"fmt"

	"github.com/detcd/detcd/node/core"
	"strings"
	"testing"
	"time"
)

// A member that is killed again and again, each time before its log has grown enough for a snapshot, takes one all the same. Else its log would
// grow without end, and each start would take longer, and more memory.
func TestSnapshot_ComesAlsoWhereNoRunIsLongEnough(t *testing.T) {
	const due, perRun = 64 << 10, 16 << 10
	c := newCluster(t, 1, func(c *core.Config) { c.SnapshotBytes, c.SegmentBytes = due, 256<<10 })
	s := c.testMember(1)
	for run := range 3 * due / perRun {
		l := c.elect(1)
		for i := range 4 {
			l.apply(put(fmt.Sprint("k", i, strings.Repeat("x", perRun/4)), 0))
		}
		if got := s.member.Status().SnapshotIndex; got > 0 {
			if (run+1)*perRun < due {
				t.Fatalf("a snapshot in life %d, before one is due", run)
			}
			return
		}
		s.kill()
		s.open()
	}
	t.Fatalf("no snapshot, though %d bytes were written", 3*due)
}

// A compaction that removes most of the state brings a snapshot: else a start would read what nobody can ask for any more.
func TestSnapshot_ComesAfterACompactionThatRemovesMost(t *testing.T) {
	const due = 64 << 10
	c := newCluster(t, 1, func(c *core.Config) { c.SnapshotBytes = due })
	l := c.leader()
	for range 3 * due / 1000 {
		l.apply(put("k"+strings.Repeat("x", 1000), 0))
	}
	before := l.member.Status().SnapshotIndex
	if before == 0 {
		t.Fatal("no snapshot, though the log has grown")
	}
	l.apply(compact(l.member.machine.Revision(), false))
	c.run(time.Second) // the member is not at rest so soon
	if l.member.Status().SnapshotIndex == before {
		t.Fatal("a compaction brings no snapshot")
	}
	if bytes := l.member.log.Snapshot().Bytes; bytes > due/8 {
		t.Errorf("it has %d bytes for one key", bytes)
	}
	// One is enough.
	before = l.member.Status().SnapshotIndex
	l.apply(put("k", 0))
	c.run(time.Second)
	if got := l.member.Status().SnapshotIndex; got != before {
		t.Errorf("another one at entry %d", got)
	}
}

// etcd's users choose a low count, which must not rewrite a large store for a few small writes.
func TestSnapshot_CountAppliesOnlyWhileCheap(t *testing.T) {
	const count, small, puts = 5, 8 << 10, 100
	c := newCluster(t, 1, func(c *core.Config) {
		c.SnapshotEntries, c.Limits.SmallSnapshotBytes = count, small
	})
	l := c.leader()
	snapshots := func(keyBytes int) (n int) {
		for i := range puts {
			before := l.member.Status().SnapshotIndex
			l.apply(put(fmt.Sprintf("%0*d", keyBytes, i), 0))
			c.until("no snapshot in progress", func() bool { return !l.member.storage.Saving() })
			if l.member.Status().SnapshotIndex != before {
				n++
			}
		}
		return n
	}
	if n := snapshots(2); n < puts/count-1 {
		t.Errorf("a small store: %d snapshots for %d puts", n, puts)
	}
	if n := snapshots(small); n < 3 || n > 6 {
		t.Errorf("a growing store: %d snapshots, want one for each doubling", n)
	}
	if n := snapshots(2); n > 1 {
		t.Errorf("a large store: %d snapshots for %d small puts", n, puts)
	}
}

func TestSnapshot_ACountOfOneDoesNotRewriteASmallStore(t *testing.T) {
	c := newCluster(t, 1, func(c *core.Config) { c.SnapshotEntries = 1 })
	l := c.leader()
	l.apply(put(strings.Repeat("k", 100<<10), 0))
	c.run(time.Second)
	before := l.member.Status().SnapshotIndex
	l.apply(put("k", 0))
	if c.run(time.Second); before == 0 || l.member.Status().SnapshotIndex != before {
		t.Errorf("snapshots at %d and %d", before, l.member.Status().SnapshotIndex)
	}
}

// A member at rest does not wait for a snapshot until the log has grown by as much as under load.
func TestSnapshot_ComesEarlyAtRest(t *testing.T) {
	const due = 64 << 10
	c := newCluster(t, 1, func(c *core.Config) { c.SnapshotBytes = due })
	l := c.leader()
	for range due / 2 / 1000 {
		l.apply(put("k"+strings.Repeat("x", 1000), 0))
	}
	if got := l.member.Status().SnapshotIndex; got != 0 {
		t.Fatalf("a snapshot of entry %d, though none is due", got)
	}
	c.until("a snapshot", func() bool { return l.member.Status().SnapshotIndex > 0 })
}

// Where a start may not have enough memory for all of the log, it does not get as long.
func TestSnapshot_ComesEarlyWhereMemoryIsShort(t *testing.T) {
	const due = 64 << 10
	c := newCluster(t, 1, func(c *core.Config) { c.SnapshotBytes = due })
	l := c.leader()
	fill := func() {
		for range due / 3 / 1000 {
			l.apply(put("k"+strings.Repeat("x", 1000), 0))
		}
	}
	if fill(); l.member.storage.Saving() || l.member.Status().SnapshotIndex != 0 {
		t.Fatal("a snapshot, though none is due")
	}
	l.member.space = fixedVerdict{memory: true}
	if fill(); !l.member.storage.Saving() && l.member.Status().SnapshotIndex == 0 {
		t.Error("no snapshot")
	}
}

// Old segments go one at a time. A member that is stopped meanwhile leaves the rest for its next
// start: its log is closed by then.
func TestSnapshot_AStopEndsTheRemovalOfOldSegments(t *testing.T) {
	c := newCluster(t, 1, func(c *core.Config) {
		keepLittle(c)
		c.SnapshotEntries = 300
	})
	s := c.leader()
	for !s.member.storage.Stats().Releasing {
		s.fill(1)
	}
	if n := len(s.member.log.Segments()); n < 4 {
		t.Fatalf("there are only %d segments", n)
	}
	stopped := false
	s.turn(func() { s.member.Stop(func() { stopped = true }) })
	c.run(time.Second)
	if !stopped || s.failed != nil {
		t.Errorf("stopped: %v; it fails with %v", stopped, s.failed)
	}
}
