package node

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/format"
)

// newBackupCluster has small segments and snapshots, and a base in its bucket.
func newBackupCluster(t *testing.T, members int) (*cluster, *testMember) {
	t.Helper()
	return newBackupClusterAt(t, members, format.Newest)
}

func newBackupClusterAt(t *testing.T, members int, version format.Version) (*cluster, *testMember) {
	t.Helper()
	c := newSeats(t, members, func(c *core.Config) {
		c.SegmentBytes, c.SnapshotBytes, c.RetainBytes, c.CatchUpEntries = 8<<10, 4<<10, 32<<10, 1
		c.Limits.SurveyInterval = 20 * time.Second
		c.AlarmQuota = 64 << 10
	})
	c.bucket = c.world.NewBucket()
	for _, s := range c.members {
		s.known = version
		s.open()
	}
	l := c.leader()
	l.awaitUploaded()
	return c, l
}

// awaitUploaded waits until all that this member has applied counts as uploaded.
func (s *testMember) awaitUploaded() {
	s.c.t.Helper()
	s.c.until("all is uploaded", func() bool {
		state := s.member.machine.BackupProgress()
		return state.History != "" && !state.Behind()
	})
}

// overwrites puts a KiB to one key, so many times.
func (s *testMember) overwrites(times int) {
	for range times {
		s.apply(&pb.InternalRaftRequest{
			Put: &pb.PutRequest{Key: []byte("k"), Value: bytes.Repeat([]byte("v"), 1<<10)}})
	}
}

func (s *testMember) compactsAll() {
	s.apply(&pb.InternalRaftRequest{
		Compaction: &pb.CompactionRequest{Revision: s.member.machine.Revision()}})
}

// wantSpans checks how many spans each history has, and that the last one is up to date.
func (c *cluster) wantSpans(want ...int) {
	c.t.Helper()
	all, err := archive.List(c.bucket)
	var got []int
	for _, catalog := range all {
		got = append(got, len(catalog.Intervals()))
	}
	if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		c.t.Fatalf("the histories have %v spans, not %v (%v)", got, want, err)
	}
	spans, revision := all[len(all)-1].Intervals(), c.leader().member.machine.Revision()
	if end := spans[len(spans)-1].To; end.Revision != revision {
		c.t.Fatalf("the backups end with %v, and the cluster has revision %d", end, revision)
	}
}

func TestUploader_KeepsTheLogThroughAShortOutage(t *testing.T) {
	c, l := newBackupCluster(t, 3)
	c.bucket.Faults.Away = true
	for range 30 { // more than followers are kept, and less than the bound
		l.overwrites(10)
		l.compactsAll()
	}
	c.run(30 * time.Second)
	for _, s := range c.members {
		b := s.member.Status().Backup
		if b.PendingAge < 30*time.Second || strings.Contains(b.Problem, "away") != (s == l) {
			t.Errorf("member %d says %+v", s.id, b)
		}
	}
	l.kill() // the next leader has kept the log, too
	c.bucket.Faults.Away = false
	l = c.leader()
	l.awaitUploaded()
	c.wantSpans(1)
	if b := l.member.Status().Backup; b.PendingAge != 0 || b.Problem != "" {
		t.Errorf("all is uploaded, and it says %+v", b)
	}
}

// outageRounds is how often overwrites(10) exceeds the WAL that is kept for backups.
const outageRounds = 250

func TestUploader_ADeadBucketFillsNoDisk(t *testing.T) {
	mark.Named("entries leave the WAL before they are uploaded, so a full backup follows").Expect(t)
	c, l := newBackupCluster(t, 1)
	c.bucket.Faults.Away = true
	for range outageRounds {
		l.overwrites(10)
		l.compactsAll()
		var bytes int64
		for _, span := range l.member.log.Segments() {
			bytes += span.Bytes
		}
		if most := 66 * c.config.RetainBytes; bytes > most {
			t.Fatalf("the log takes %d bytes, more than %d", bytes, most)
		}
	}
	c.bucket.Faults.Away = false
	l.awaitUploaded()
	c.wantSpans(2)
}

// A start does not know the terms of entries from before its snapshot.
func TestUploader_ARestartMakesNoGap(t *testing.T) {
	mark.Named("entries that Raft no longer has are uploaded by a WAL replay").Expect(t)
	c, l := newBackupCluster(t, 1)
	c.bucket.Faults.Away = true
	for range 3 {
		l.overwrites(10)
		c.run(time.Second)
		l.kill()
		l.open()
		c.leader()
	}
	c.run(time.Second)
	if age := l.member.Status().Backup.PendingAge; age < 4*time.Second {
		t.Errorf("the first write is said to be %v old", age)
	}
	c.bucket.Faults.Away = false
	l.awaitUploaded()
	c.wantSpans(1)
}

// An operator stops the writers, waits for an age of 0, and then discards the cluster.
func TestUploader_ANewWriteHasAnAge(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	l.awaitUploaded()
	c.run(time.Minute)
	l.overwrites(1)
	since := l.member.machine.BackupProgress().SinceUnixMs
	l.Skew(time.UnixMilli(since).Sub(l.Date())) // as if it had taken no time
	if l.member.Status().Backup.PendingAge == 0 {
		t.Error("a write that is not uploaded has no age")
	}
}

func TestUploader_AnIdleClusterUploadsNothing(t *testing.T) {
	c, l := newBackupCluster(t, 3)
	c.run(time.Minute) // for etcd's file
	c.bucket.Changed = func(name string, _ int64, _ bool) { t.Errorf("%s is touched", name) }
	before, _ := l.member.machine.Applied()
	c.run(5 * time.Minute)
	if after, _ := l.member.machine.Applied(); after != before {
		t.Errorf("the log has grown from %d to %d", before, after)
	}
	uploads := 0
	c.bucket.Changed = func(string, int64, bool) { uploads++ }
	c.elect(l.id%3 + 1)
	c.run(5 * time.Minute)
	if uploads != 1 {
		t.Errorf("a new leader has uploaded %d objects, want the one that reopens the series", uploads)
	}
}

func TestUploader_NoticesThatTheBucketWasEmptied(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	l.overwrites(3)
	l.awaitUploaded()
	c.run(10 * time.Second)
	c.bucket.Take(c.world.NewBucket())
	c.bucket.Faults.Full = true
	c.until("it says so", func() bool { return l.member.Status().Backup.PendingAge > 0 })
	c.bucket.Faults.Full = false
	l.awaitUploaded()
	c.wantSpans(1)
}

// The disk of a machine is put back from an image. Its next entries are others than those uploaded.
func TestUploader_AnOldCopyBeginsANewHistory(t *testing.T) {
	mark.Named("a leader finds entries in the bucket that were never in its log").Expect(t)
	c, l := newBackupCluster(t, 1)
	old := l.disk.Clone()
	l.overwrites(10)
	l.awaitUploaded()
	l.kill()
	c.bucket.Faults.Away = true
	l.disk = old
	l.open()
	c.leader().overwrites(20) // beyond what the bucket has
	c.bucket.Faults.Away = false
	l.awaitUploaded()
	c.wantSpans(1, 1)
}

func TestUploader_ASlowUploadKeepsNoCompactedVersions(t *testing.T) {
	mark.Named("a full backup is aborted because its view pins compacted versions").Expect(t)
	c, l := newBackupCluster(t, 1)
	c.run(time.Minute)
	c.bucket.Take(c.world.NewBucket())
	c.until("the bucket is looked at", func() bool {
		busy, _ := l.member.uploader.Activity()
		return busy
	})
	c.bucket.Faults = world.BucketFaults{Slow: time.Hour}
	c.until("a base is on its way", l.pinsBackup)
	var pinned int64
	for range 50 {
		l.overwrites(10)
		l.compactsAll()
		c.run(100 * time.Millisecond)
		v := l.member.machine.Published()
		pinned = max(pinned, v.PinnedBytes())
		if v.QuotaBytes() >= c.config.AlarmQuota {
			t.Fatal("the upload has used up the quota")
		}
	}
	if pinned < 2*c.config.AlarmQuota {
		t.Errorf("the upload was aborted for only %d pinned bytes", pinned)
	}
	if size, _ := l.member.Sizes(); size > 2*c.config.RetainBytes ||
		!l.pinsBackup() {
		t.Errorf("the state takes %d bytes, a full backup is in progress: %v", size, l.pinsBackup())
	}
}

func (s *testMember) pinsBackup() bool {
	_, pins := s.member.uploader.Activity()
	return pins
}
