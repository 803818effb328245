package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
)

// refuse tries to open the member with its disk as it is, and returns the error. The disk must be left alone.
func (s *testMember) refuse() error {
	s.c.t.Helper()
	s.disk.Ops = 0
	err := s.tryOpen()
	if err == nil {
		s.c.t.Fatal("it starts")
	}
	if s.disk.Ops != 0 {
		s.c.t.Errorf("refused with %v, but after %d changes of its disk", err, s.disk.Ops)
	}
	return err
}

// dropLog removes all segments from the member's disk.
func (s *testMember) dropLog() {
	for _, name := range s.names("wal-") {
		if err := s.disk.Remove(name); err != nil {
			s.c.t.Fatal(err)
		}
	}
}

func (s *testMember) names(prefix string) (found []string) {
	names, err := s.disk.List()
	if err != nil {
		s.c.t.Fatal(err)
	}
	for _, name := range names {
		if strings.HasPrefix(name, prefix) {
			found = append(found, name)
		}
	}
	return found
}

// lone is a one-member cluster with a few keys that then does nothing for a while.
func lone(t *testing.T, change func(*core.Config)) *testMember {
	t.Helper()
	c := newCluster(t, 1, change)
	l := c.elect(1)
	for i := range 20 {
		l.apply(put(fmt.Sprint("k", i), 0))
	}
	c.run(3 * time.Second)
	return l
}

func TestOpen_RefusesToBeginAnewWhereAMemberHasLived(t *testing.T) {
	s := lone(t, func(c *core.Config) { c.SnapshotEntries = 5 })
	s.kill()
	s.dropLog()
	snapshots := s.names("snap-")
	if len(snapshots) == 0 {
		t.Fatal("there is no snapshot")
	}
	if err := s.refuse(); !errors.Is(err, raftlog.ErrLogMissing) || !strings.Contains(err.Error(), "entry ") {
		t.Errorf("with a reach: %v", err)
	}
	if err := s.disk.Remove(wal.WatermarkName); err != nil {
		t.Fatal(err)
	}
	if err := s.refuse(); !errors.Is(err, raftlog.ErrLogMissing) || !strings.Contains(err.Error(), snapshots[0]) {
		t.Errorf("with a snapshot: %v", err)
	}
	for _, name := range snapshots {
		if err := s.disk.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
	s.c.config.HasRun = true
	if err := s.refuse(); !errors.Is(err, raftlog.ErrLogMissing) {
		t.Errorf("known to have lived: %v", err)
	}
	s.c.config.HasRun = false
	s.open()
	s.c.elect(1)
}

// A member that died before anything was written still founds its cluster, wherever in its first start that was.
func TestOpen_BootstrapsAClusterAfterACrashInTheFirstStart(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for crashAt := 1; ; crashAt++ {
		for sample := range uint64(12) {
			c := newSeats(t, 1, nil)
			s := c.testMember(1)
			if !s.disk.CrashAt(crashAt, sample, func() { s.open() }) {
				if crashAt < 10 {
					t.Fatalf("only %d operations", crashAt)
				}
				return
			}
			s.kill()
			s.disk = s.disk.AfterPowerLoss(sample<<10 + uint64(crashAt))
			s.open()
			c.elect(1)
			s.apply(put("a", 0))
		}
	}
}

// At rest a member is protected: whatever a crash leaves, damage to the last record is told from a torn tail. So it is for followers.
func TestMember_AtRestIsProtected(t *testing.T) {
	for _, members := range []int{1, 3} {
		c := newCluster(t, members, nil)
		l := c.elect(1)
		for i := range 20 {
			l.apply(put(fmt.Sprint("k", i), 0))
		}
		c.run(2 * time.Second)
		for _, s := range c.members {
			if commit := s.member.CommitIndex(); s.member.log.DurableHardState().GetCommit() != commit {
				t.Errorf("%d members: at rest, member %d has yet to write commit %d", members, s.id, commit)
			}
			s.kill()
			var entry wal.Record
			var kinds []string
			if err := wal.Dump(s.disk, func(r wal.Record) error {
				if r.Kind == "entry" {
					entry = r
				}
				kinds = append(kinds, r.Kind)
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			if last := kinds[len(kinds)-1]; last != "settled" {
				t.Errorf("%d members: the log of member %d ends with %s", members, s.id, last)
			}
			for sample := range uint64(16) {
				whole := s.disk
				s.disk = s.disk.AfterPowerLoss(sample)
				s.disk.Content(entry.File)[entry.Offset+30] ^= 1
				var corrupt *wal.CorruptError
				if err := s.refuse(); !errors.As(err, &corrupt) || corrupt.File != entry.File {
					t.Errorf("%d members: member %d, crash %d: %v", members, s.id, sample, err)
				}
				s.disk = whole
			}
		}
	}
}

// While it is written to, what a loss of power leaves of the reach is about a second old at most.
func TestMember_SyncsTheWatermarkUnderLoad(t *testing.T) {
	c := newCluster(t, 1, nil)
	l := c.elect(1)
	var writes []uint64 // the log's batches, at each tenth of a second
	for range 40 {
		for end := c.now() + 100*time.Millisecond; c.now() < end; {
			l.apply(put("k", 0))
		}
		writes = append(writes, l.member.log.Watermark().Batch)
	}
	synced, err := wal.ReadWatermark(l.disk.Durable())
	if err != nil {
		t.Fatal(err)
	}
	if old := writes[len(writes)-13]; synced.Batch < old {
		t.Errorf("synced up to batch %d; %d were written 1.2 s ago, %d now", synced.Batch, old, writes[len(writes)-1])
	}
	if synced.Batch == writes[len(writes)-1] {
		t.Error("each write is followed by a second sync")
	}
}

// What the log does not point at is removed only when the log is there and fits.
func TestOpen_SweepsNothingBeforeTheLogFits(t *testing.T) {
	s := lone(t, func(c *core.Config) { c.SnapshotEntries = 5 })
	s.kill()
	s.disk.Put(snapshot.Name(1, 1), []byte("an older one"))
	s.disk.Put("snap-0000000000000063-0000000000000001.snap.tmp", []byte("half a one"))
	log := s.names("wal-")[0]
	s.disk.Content(log)[60] ^= 1
	if err := s.refuse(); !errors.Is(err, wal.ErrCorrupt) {
		t.Errorf("damaged log: %v", err)
	}
	s.disk.Content(log)[60] ^= 1
	snapshots := s.names("snap-0")
	newest := s.disk.Content(snapshots[len(snapshots)-2])
	newest[len(newest)/2] ^= 1
	if err := s.refuse(); !errors.Is(err, wal.ErrCorrupt) {
		t.Errorf("damaged snapshot: %v", err)
	}
	newest[len(newest)/2] ^= 1
	s.open()
	if left := s.names("snap-"); len(left) != 1 {
		t.Errorf("after the start there are %v", left)
	}
}
