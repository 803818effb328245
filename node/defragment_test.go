package node

import (
	"fmt"

	"github.com/detcd/detcd/node/core"
	"strings"
	"testing"
	"time"
)

// What was deleted and compacted is in the old snapshot and in the log before it until both go.
func TestReleaseSpace_TakesANewSnapshotAndDropsTheLogBeforeIt(t *testing.T) {
	freed := 0
	c := newCluster(t, 3, func(c *core.Config) { c.SegmentBytes, c.SnapshotBytes = 16<<10, 32<<10 })
	l := c.leader()
	l.member.ports.FreeMemory = func() { freed++ }
	for i := range 100 {
		l.apply(put(fmt.Sprint("k", i, strings.Repeat("x", 1000)), 0))
	}
	c.run(time.Second)
	before, segments := l.member.Status().SnapshotIndex, len(l.member.log.Segments())
	applied, _ := l.member.machine.Applied()
	l.turn(l.member.ReleaseSpace)
	c.run(time.Second)
	if now := l.member.Status().SnapshotIndex; now < applied || now <= before {
		t.Errorf("the snapshot is of entry %d, as that of %d was before, and %d was applied", now, before, applied)
	}
	if now := len(l.member.log.Segments()); segments < 4 || now > 2 {
		t.Errorf("the log had %d segments, and has %d", segments, now)
	}
	if l.member.storage.Stats().Defragmenting {
		t.Error("it goes on for ever")
	}
	// From then on the log is kept for followers as before.
	for i := range 50 {
		l.apply(put(fmt.Sprint("l", i, strings.Repeat("x", 1000)), 0))
	}
	c.run(time.Second)
	if now := len(l.member.log.Segments()); now < 3 {
		t.Errorf("the log has %d segments after more was written", now)
	}
	if freed != 1 {
		t.Errorf("memory was given back %d times", freed)
	}
}
