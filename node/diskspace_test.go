package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// The state has doubled since the last snapshot. The next one fits only if history is deleted.
func TestSnapshot_ReclaimsSpaceForAGrownState(t *testing.T) {
	c := newCluster(t, 1, func(c *core.Config) {
		c.SegmentBytes = 8 << 10
		c.RetainLog = core.Retained{For: time.Hour}
	})
	s := c.leader().raised()
	grow := func(prefix string) {
		for i := range 1000 {
			s.apply(putValue(fmt.Sprint(prefix, i), incompressible(i, 90)))
		}
	}
	grow("a")
	s.save()
	snapshotBytes := s.bytesOf("snap-")
	grow("b")
	s.size = s.bytesOf("") + snapshotBytes*7/4

	before := s.member.Status().SnapshotIndex
	s.turn(s.member.storage.RenewSnapshot)
	c.run(time.Minute)
	if status := s.member.Status(); status.SnapshotIndex == before || status.SnapshotsFailed > 0 {
		t.Errorf("the snapshot is at %d after %d failures, and %d bytes are free",
			status.SnapshotIndex, status.SnapshotsFailed, s.room())
	}
}

// smallDisk is a disk whose free space is fixed.
type smallDisk struct {
	port.Disk
	free int64
}

func (d smallDisk) FreeSpace() (int64, error) { return d.free, nil }

// The WAL has a disk of its own, with space for many segments but not for a snapshot.
func TestSnapshot_ReclaimsNoWALWhileTheDataDiskHasSpace(t *testing.T) {
	const segmentBytes = 8 << 10
	c := newCluster(t, 1, func(c *core.Config) {
		c.SegmentBytes = segmentBytes
		c.RetainLog = core.Retained{For: time.Hour}
	})
	s := c.leader().raised()
	for i := range 1000 {
		s.apply(putValue(fmt.Sprint("k", i), incompressible(i, 90)))
	}
	s.kill()
	s.walFree = 8 * segmentBytes
	s.open()
	c.leader()

	s.save()
	if s.bytesOf("snap-") <= s.walFree {
		t.Fatalf("the snapshot has only %d bytes", s.bytesOf("snap-"))
	}
	if before := s.member.log.Segments()[0].Before; before > 0 {
		t.Errorf("the retained history up to entry %d was deleted", before)
	}
}
