package node

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/port"
)

// This file has what the uploader must get over beyond a bucket that is away.

// survey is what the bucket has of the leader's history.
func (c *cluster) survey() archive.Summary {
	c.t.Helper()
	found, err := archive.Summarize(c.bucket, c.leader().member.machine.BackupProgress().History)
	if err != nil {
		c.t.Fatal(err)
	}
	return found
}

// uploadsFullBackups makes the leader upload n full backups of different states.
func (s *testMember) uploadsFullBackups(n int) {
	for range n {
		s.overwrites(1)
		s.c.until("there is another full backup", func() bool {
			if s.c.survey().FullBackup.Revision == s.member.machine.Revision() {
				return true
			}
			s.member.uploader.RequestFullBackup()
			return false
		})
	}
}

// The one entry that the copy lacks is at the place where the copy's term begins.
func TestUploader_ACopyThatLacksOneEntryBeginsANewHistory(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	c.run(time.Minute)
	old := l.disk.Clone()
	l.overwrites(1)
	l.awaitUploaded()
	l.kill()
	l.disk = old
	l.open()
	c.leader().overwrites(2)
	l.awaitUploaded()
	c.wantSpans(1, 1)
}

// Somebody has started a copy of an idle cluster, and written to it.
func TestUploader_EntriesOfOthersDoNotCountAsUploaded(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	c.run(time.Minute)
	found := c.survey()
	other := archive.Object{History: found.FullBackup.History, Kind: archive.Log,
		First: found.Tip.Index + 1, Point: found.Tip, Prev: l.member.machine.BackupProgress().Uploads.LastID, ID: 1}
	other.Index += 100
	c.bucket.Set(other.Name(), []byte("x"))
	c.run(time.Minute)
	l.overwrites(3)
	l.awaitUploaded()
	c.wantSpans(1, 1)
}

type unlisted struct {
	port.Bucket
	t *testing.T
}

func (u unlisted) List(prefix, _ string, _ func(string, int64) bool) error {
	u.t.Errorf("%s is listed outside the list lane", prefix)
	return errors.New("no answer")
}

// slowsDown has each piece of work in the log's lane take longer than the interval.
func (s *testMember) slowsDown() {
	takes := 2 * s.member.env.Config().Limits.UploadInterval
	s.member.ports.Backup.LogLane = s.host.LaneApart("slow", takes, takes)
}

func TestUploader_AListThatHangsKeepsNothingFromBeingUploaded(t *testing.T) {
	c, l := newBackupCluster(t, 3)
	for _, s := range c.members {
		s.member.ports.Backup.Bucket = unlisted{c.bucket, t}
		s.member.ports.Backup.ListLane = s.host.LaneApart("hung", time.Hour, time.Hour)
	}
	c.run(time.Minute)
	c.elect(l.id%3 + 1)
	l = c.leader()
	l.overwrites(3)
	c.run(6 * time.Second)
	c.wantSpans(1)
	l.uploadsFullBackups(1)
	l.overwrites(3)
	owed := l.member.machine.BackupProgress()
	c.stopCleanly(c.members...)
	if found, _ := archive.Summarize(c.bucket, owed.History); found.Tip.Index < owed.Written {
		t.Errorf("the final upload ends at %v, want entry %d", found.Tip, owed.Written)
	}
}

func TestUploader_AnOldCopyLeavesAfterASlowListing(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	c.run(time.Minute)
	old := l.disk.Clone()
	l.overwrites(10)
	c.run(2 * time.Minute)
	series := l.member.machine.BackupProgress().History
	l.kill()
	c.bucket.Changed = func(name string, _ int64, _ bool) {
		if strings.Contains(name, series) {
			t.Errorf("the copy has changed %s", name)
		}
	}
	l.disk = old
	l.open()
	l.member.ports.Backup.ListLane = l.host.LaneApart("slow", 2*time.Second, 2*time.Second)
	c.leader().overwrites(1)
	c.run(time.Minute)
}

// A bucket that is full, and slow to say so, gets room only by pruning.
func TestUploader_PrunesWhileUploadsAreSlow(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	first := c.survey().FullBackup
	l.uploadsFullBackups(3)
	c.run(time.Minute)
	l.member.env.Config().Limits.SurveyInterval = time.Hour
	c.run(time.Minute)
	l.slowsDown()
	c.bucket.Faults.Full = true
	l.overwrites(1)
	c.run(time.Second)
	l.member.env.Config().BackupKeep = time.Second
	c.until("the first base is gone", func() bool {
		_, err := c.bucket.Get(first.Name())
		return errors.Is(err, port.ErrNotExist)
	})
	c.until("the pruning is logged", func() bool {
		return slices.Contains(l.lines[port.Info], "pruned backups older than --backup-keep")
	})
}

// unopened is a disk of a process that is out of descriptors for a moment.
type unopened struct {
	port.Disk
	failures *int
}

func (u unopened) Open(name string) (port.File, error) {
	if *u.failures > 0 {
		*u.failures--
		return nil, errors.New("too many open files")
	}
	return u.Disk.Open(name)
}

func TestUploader_AReadThatFailsOnceMakesNoGap(t *testing.T) {
	for failures, spans := range map[int]int{1: 1, 1000: 2} {
		c, l := newBackupCluster(t, 1)
		c.bucket.Faults.Away = true
		l.overwrites(10)
		c.run(time.Second)
		l.kill()
		l.open()
		c.leader()
		l.member.ports.WALDisk = unopened{l.member.ports.WALDisk, &failures}
		c.bucket.Faults.Away = false
		l.awaitUploaded()
		c.wantSpans(spans)
	}
}

func TestUploader_AClockThatWasAheadStopsNoDailyFile(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	c.run(time.Minute)
	ahead := c.survey().Etcd
	c.bucket.Set(ahead.Name(), nil)
	ahead.UnixMs += (365 * 24 * time.Hour).Milliseconds()
	c.bucket.Set(ahead.Name(), []byte("x"))
	l.member.env.Config().Limits.FullBackupInterval = time.Minute
	c.run(time.Minute)
	l.overwrites(1)
	c.until("there is another file", func() bool { return c.survey().Etcd.Index > ahead.Index })
}

// unanswered stores whole states, and its answer is lost.
type unanswered struct{ port.Bucket }

func (u unanswered) Put(name string, write func(io.Writer) error) (int64, error) {
	stored, err := u.Bucket.Put(name, write)
	if err == nil && !strings.Contains(name, "/log/") {
		err = errors.New("no answer")
	}
	return stored, err
}

// What has failed may never be tried again, as something else has taken its place.
func TestUploader_TellsNoProblemThatIsOver(t *testing.T) {
	t.Run("a gap", func(t *testing.T) {
		c, l := newBackupCluster(t, 1)
		c.run(time.Minute)
		c.bucket.Faults.Away = true
		l.overwrites(1)
		c.run(10 * time.Second)
		for range outageRounds {
			l.overwrites(10)
			l.compactsAll()
		}
		c.bucket.Faults.Away = false
		c.run(2 * time.Minute)
		if b := l.member.Status().Backup; b.Problem != "" || b.PendingAge > 0 {
			t.Errorf("it says %+v", b)
		}
	})
	t.Run("a lost answer", func(t *testing.T) {
		c, l := newBackupCluster(t, 1)
		c.run(time.Minute)
		l.member.env.Config().Limits.FullBackupInterval = 10 * time.Minute
		l.overwrites(1)
		c.run(2 * time.Minute)
		l.member.ports.Backup.Bucket = unanswered{c.bucket}
		c.run(10 * time.Minute)
		if b := l.member.Status().Backup; b.Problem != "" || b.PendingAge > 0 {
			t.Errorf("it says %+v", b)
		}
	})
}

// stoppedClock is a calendar that always shows one time.
type stoppedClock time.Time

func (c stoppedClock) Date() time.Time { return time.Time(c) }

// A restore to a time excludes the writes of that millisecond, so it must not start from a full
// backup that has them.
func TestUploader_AFullBackupIsDatedAfterItsLastWrite(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	c.run(time.Second)
	written := l.Date()
	l.member.ports.WallClock = stoppedClock(written)
	l.uploadsFullBackups(1)
	if base := c.survey().FullBackup; base.UnixMs != written.UnixMilli()+1 {
		t.Errorf("a write at %v is in a full backup of %v", written, base.Time())
	}
}
