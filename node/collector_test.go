package node

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

const smallFile = 16 << 10

// smallFiles has values leave the memory at once, and no snapshot be due by the log.
func smallFiles(c *core.Config) {
	c.Limits.ValuesFrom, c.Limits.ValueMemory, c.Limits.ValueFileBytes = 100, 1, smallFile
}

// bytesOf is what the files take whose names begin so.
func (s *testMember) bytesOf(prefix string) (bytes int64) {
	for _, name := range s.names(prefix) {
		bytes += int64(len(s.disk.Content(name)))
	}
	return bytes
}

// saves counts the snapshots that the member has taken over all its runs.
func (s *testMember) saves() (n int) {
	for _, line := range s.lines[port.Info] {
		if line == "saved snapshot" {
			n++
		}
	}
	return n
}

// putLarge gives n keys values of 1,000 bytes, which differ in each round.
func (s *testMember) putLarge(round, n int) {
	s.c.t.Helper()
	for i := range n {
		s.apply(putValue(fmt.Sprintf("k%04d", i), incompressible(round*n+i, 1000)))
	}
}

// save has the member take a snapshot.
func (s *testMember) save() {
	s.c.run(time.Second)
	s.turn(s.member.storage.RenewSnapshot)
	s.c.run(time.Second)
}

// deleteFrom deletes the keys of putLarge from one on, and compacts.
func (s *testMember) deleteFrom(i int) {
	s.c.t.Helper()
	s.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: fmt.Appendf(nil, "k%04d", i), RangeEnd: []byte("l")}})
	s.apply(compact(s.member.machine.Revision(), false))
}

// checkSnapshots reads all snapshots on the disk, and all values that they name.
func (s *testMember) checkSnapshots() {
	s.c.t.Helper()
	all, err := snapshot.List(s.disk)
	if err != nil {
		s.c.t.Fatal(err)
	}
	for _, one := range all {
		mark, outside := wal.SnapshotMark{Index: one.Index, Term: one.Term}, store.External{Files: s.member.storage.ValueFiles()}
		machine, _, err := snapshot.LoadWith(s.disk, mark, format.Newest, outside)
		if err == nil {
			_, err = machine.Published().ScanHistoryHash()
		}
		if err != nil {
			s.c.t.Errorf("%s: %v", one.Name, err)
		}
	}
}

// Nothing is written after the compaction, as under the alarm for space.
func TestCollector_GivesRoomBackAtRest(t *testing.T) {
	for _, test := range []struct {
		name       string
		keys, kept int
		then       func(*testMember)
	}{
		{"all is deleted", 200, 0, func(*testMember) {}},
		{"the member is killed", 200, 0, (*testMember).reopened},
		{"a snapshot comes before the values are given up", 200, 0, func(s *testMember) { s.turn(s.member.storage.RenewSnapshot) }},
		{"a little is left in the open file", 12, 2, func(*testMember) {}},
		{"the disk has less room than the log would like", 200, 0, func(s *testMember) { s.disk.Spare = 10_000 }},
		{"so, and a snapshot is due by the log", 200, 0, func(s *testMember) { s.disk.Spare, s.member.env.Config().SnapshotEntries = 10_000, 1 }},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster(t, 1, smallFiles)
			s := c.leader().raised()
			s.putLarge(0, test.keys)
			s.save()
			before := s.saves()
			s.deleteFrom(test.kept)
			test.then(s)
			c.run(10 * time.Second)
			if bytes := s.bytesOf("values-"); bytes > int64(test.kept)*1100 {
				t.Errorf("the files take %d bytes, for %d values", bytes, test.kept)
			}
			if c.run(time.Minute); s.saves()-before > 2 {
				t.Errorf("it has taken %d snapshots", s.saves()-before)
			}
			s.checkSnapshots()
		})
	}
}

// There is no tick at which the lane is idle, whether with snapshots or with values. A few values
// of each file stay, so that all files have to be cleaned.
func TestCollector_GetsItsTurnUnderAnyLoad(t *testing.T) {
	for _, entries := range []uint64{1, 0} {
		c := newCluster(t, 1, func(c *core.Config) { smallFiles(c); c.SnapshotEntries = entries })
		s, most := c.leader().raised(), int64(0)
		before := s.saves()
		s.member.ports.SnapshotLane.(*world.Lane).SetWait(2 * work) // slower than the log
		for i := range 4000 {
			key := "hot"
			if i%100 == 0 {
				key = fmt.Sprint("kept", i)
			}
			s.propose(putValue(key, incompressible(i, 1000)))
			if c.run(2 * hop); i%50 == 49 {
				s.propose(compact(s.member.machine.Revision(), false))
			}
			most = max(most, s.bytesOf("values-"))
		}
		if most > 1500_000 {
			t.Errorf("a snapshot after %d entries: of 4 MB that were written, %d bytes were there at a time", entries, most)
		}
		if n := s.saves() - before; entries == 0 && n > 20 {
			t.Errorf("%d snapshots were taken", n)
		}
	}
}

// Snapshots cost no more than they free.
func TestCollector_TakesNoSnapshotForLittle(t *testing.T) {
	c := newCluster(t, 1, smallFiles)
	s := c.leader().raised()
	s.putLarge(0, 20)
	for i := range 2000 {
		s.apply(putValue(fmt.Sprint("small", i), incompressible(i, 90)))
	}
	s.save()
	before := s.saves()
	s.deleteFrom(0)
	if c.run(time.Minute); s.saves() != before {
		t.Errorf("a snapshot of %d bytes is taken to free 20,000", s.bytesOf("snap-"))
	}
}

// unsyncedNames is a disk whose directory can't be synced.
type unsyncedNames struct{ port.Disk }

func (unsyncedNames) SyncDir() error { return errors.New("input/output error") }

// The snapshot has taken the old one's place, and names other files. But its writing has failed.
func TestCollector_AfterASnapshotThatMayBeThere(t *testing.T) {
	c := newCluster(t, 1, smallFiles)
	s := c.leader().raised()
	s.putLarge(0, 12)
	s.deleteFrom(2)
	s.save()
	disk := s.member.ports.SnapshotDisk
	s.member.ports.SnapshotDisk = unsyncedNames{disk}
	c.until("a snapshot has failed", func() bool { return s.member.Status().SnapshotOverdue })
	s.member.ports.SnapshotDisk, s.refused = disk, errors.New("input/output error")
	s.deleteFrom(0)
	c.run(time.Minute)
	s.checkSnapshots()
}

// churn replaces all values some times, with a snapshot and a compaction after each.
func (s *testMember) churn(rounds int) {
	for round := range rounds {
		s.putLarge(round, 50)
		s.apply(compact(s.member.machine.Revision(), false))
		s.save()
	}
}

func TestCollector_CountsTheFilesOfThePast(t *testing.T) {
	const size = 300_000
	c := newCluster(t, 1, func(c *core.Config) {
		smallFiles(c)
		c.RetainLog, c.SegmentBytes, c.RetainBytes, c.CatchUpEntries = core.Retained{Bytes: size}, smallFile, 1, 1
	})
	s := c.leader().raised()
	s.churn(12)
	c.run(10 * time.Second)
	past := s.bytesOf("") - s.member.machine.ValuesInFiles()
	if n := len(s.names("snap-")); past > size+3*smallFile || n < 3 {
		t.Errorf("the past takes %d bytes, in %d snapshots", past, n)
	}
	s.checkSnapshots()
}

// After a restart, old snapshots keep their own files and no others, until they go for their age.
func TestCollector_KnowsWhatOldSnapshotsName(t *testing.T) { oldSnapshotsKeepTheirFiles(t, false) }

func TestCollector_RetriesAnUnreadableOldSnapshot(t *testing.T) {
	oldSnapshotsKeepTheirFiles(t, true)
}

func oldSnapshotsKeepTheirFiles(t *testing.T, failOnce bool) {
	c := newCluster(t, 1, func(c *core.Config) { smallFiles(c); c.RetainLog = core.Retained{For: time.Minute} })
	s := c.leader().raised()
	s.churn(4)
	c.run(10 * time.Second)
	named := s.names("values-")
	s.refused = port.ErrNoSpace // so nothing will name what comes now
	for i := range 100 {
		s.apply(putValue("passing", incompressible(i, 1000)))
	}
	s.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("passing")}})
	s.apply(compact(s.member.machine.Revision(), false))
	s.reopened()
	if oldest := s.names("snap-")[0]; failOnce {
		s.disk.Corrupt(oldest, 100, 1)
		c.until("a read fails", func() bool { return s.timesLogged("failed to read an old") > 0 })
		s.disk.Corrupt(oldest, 100, 1)
	}
	c.run(10 * time.Second)
	if now := s.names("values-"); len(now) > len(named)+2 || len(s.names("snap-")) < 4 {
		t.Errorf("there are %q; snapshots name no more than %q", s.names(""), named)
	}
	s.checkSnapshots()
	s.refused = nil
	if c.run(2 * time.Minute); len(s.names("snap-")) != 1 || s.bytesOf("values-") > 2*55_000 {
		t.Errorf("the past is over, and there are %q", s.names(""))
	}
}

// Others have filled the disk, and the alarm for space lets no snapshot become due.
func TestCollector_HasThePastGiveWay(t *testing.T) {
	c := newCluster(t, 1, func(c *core.Config) { smallFiles(c); c.RetainLog = core.Retained{For: time.Hour} })
	s := c.leader().raised()
	s.churn(4)
	c.run(10 * time.Second)
	first := s.names("values-")[0]
	s.disk.Spare, s.member.space = 1, fixedVerdict{space: true}
	if c.run(5 * time.Second); len(s.names("snap-")) != 1 || slices.Contains(s.names("values-"), first) {
		t.Errorf("there are %q", s.names(""))
	}
	s.checkSnapshots()
}

// thinOut deletes three of each five keys of putLarge, and compacts. So all files are to be cleaned.
func (s *testMember) thinOut(n int) {
	s.c.t.Helper()
	for i := 0; i < n; i += 5 {
		s.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{
			Key: fmt.Appendf(nil, "k%04d", i), RangeEnd: fmt.Appendf(nil, "k%04d", i+3)}})
	}
	s.apply(compact(s.member.machine.Revision(), false))
}

// The copies take room, and only the next snapshot gives any back.
func TestCollector_LeavesRoomForTheSnapshot(t *testing.T) {
	const keys = 600
	for _, beside := range []int64{smallFile, 5 * smallFile} {
		c := newCluster(t, 1, func(c *core.Config) { smallFiles(c); c.SegmentBytes = smallFile })
		s := c.leader().raised()
		s.putLarge(0, keys)
		for i := range 1000 {
			s.apply(putValue(fmt.Sprint("small", i), incompressible(i, 90)))
		}
		s.turn(s.member.ReleaseSpace)
		c.run(10 * time.Second)
		s.size = s.bytesOf("") + s.bytesOf("snap-") + smallFile + beside
		s.thinOut(keys)
		c.run(time.Minute)
		if bytes := s.bytesOf("values-"); bytes > keys*2/5*1100+3*smallFile || len(s.lines[port.Warn]) > 0 {
			t.Errorf("the files take %d bytes, and %d are free; warnings: %q", bytes, s.room(), s.lines[port.Warn])
		}
		s.checkSnapshots()
	}
}

// roomy is a disk that says it has much room.
type roomy struct{ port.Disk }

func (roomy) FreeSpace() (int64, error) { return 1 << 40, nil }

// There is room for the copies and for one snapshot and a half.
func TestCollector_LeavesNoRoomForALogOnAnotherDisk(t *testing.T) {
	c := newCluster(t, 1, func(c *core.Config) { smallFiles(c); c.SegmentBytes = 1 << 20 })
	s := c.leader().raised()
	s.member.ports.WALDisk = roomy{s.member.ports.WALDisk}
	s.putLarge(0, 60)
	for i := range 1000 {
		s.apply(putValue(fmt.Sprint("small", i), incompressible(i, 90)))
	}
	s.save()
	s.thinOut(60)
	s.size = s.bytesOf("") + s.bytesOf("snap-")*3/2
	if c.run(time.Minute); s.bytesOf("values-") > 24*1100+smallFile {
		t.Errorf("the files take %d bytes, and %d are free", s.bytesOf("values-"), s.room())
	}
	s.checkSnapshots()
}

// The last snapshot would not fit again. The next one is smaller, but none is due.
func TestCollector_FindsOutWhatACompactionHasLeftOfTheSnapshot(t *testing.T) {
	c := newCluster(t, 1, smallFiles)
	s := c.leader().raised()
	s.member.ports.WALDisk = roomy{s.member.ports.WALDisk}
	s.putLarge(0, 300)
	for i := range 1000 {
		s.apply(putValue(fmt.Sprint("small", i), incompressible(i, 90)))
	}
	s.save()
	s.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("small"), RangeEnd: []byte("small7")}})
	s.thinOut(300)
	s.size = s.bytesOf("") + s.bytesOf("snap-")*3/4
	if c.run(time.Minute); s.bytesOf("values-") > 120*1100+smallFile {
		t.Errorf("the files take %d bytes, and %d are free", s.bytesOf("values-"), s.room())
	}
	s.checkSnapshots()
}

// undeletable is a disk from which nothing can be removed.
type undeletable struct{ port.Disk }

func (undeletable) Remove(string) error { return errors.New("input/output error") }

func TestCollector_TriesAFailedRemovalAgain(t *testing.T) {
	c := newCluster(t, 1, nil)
	s := c.leader().raised()
	s.save()
	disk := s.member.ports.SnapshotDisk
	s.member.ports.SnapshotDisk = undeletable{disk}
	s.putK("v")
	s.save()
	if c.run(15 * time.Second); len(s.names("snap-")) != 2 || len(s.lines[port.Warn]) > 2 {
		t.Fatalf("there are %q, after %d warnings", s.names("snap-"), len(s.lines[port.Warn]))
	}
	s.member.ports.SnapshotDisk = disk
	if c.run(15 * time.Second); len(s.names("snap-")) != 1 {
		t.Errorf("there are %q", s.names("snap-"))
	}
}
