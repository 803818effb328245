package node

import (
	"slices"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

// catalog lists the leader's backup series.
func (c *cluster) catalog() *archive.Catalog {
	c.t.Helper()
	found, err := archive.ListFrom(c.bucket, c.leader().member.machine.BackupProgress().History, 0)
	if err != nil {
		c.t.Fatal(err)
	}
	return found
}

func TestUploader_ElectionsCauseNoFullBackup(t *testing.T) {
	for _, version := range []format.Version{format.FileNames, format.Newest} {
		c, l := newBackupClusterAt(t, 3, version)
		for i := range 6 {
			c.run(time.Minute)
			uploads := len(c.catalog().Logs)
			l.overwrites(1)
			c.until("an upload awaits its note", func() bool { return len(c.catalog().Logs) > uploads })
			if i%2 == 0 {
				l.kill()
			} else {
				c.stopCleanly(l)
			}
			l.open()
			l = c.leader()
		}
		c.run(time.Minute)
		c.wantSpans(1)
		l.wantFailing("", "")
		if found := c.catalog(); len(found.FullBackups) != 1 || len(found.EtcdSnapshots) != 1 {
			t.Errorf("format %d: the bucket has %v and %v", version, found.FullBackups,
				found.EtcdSnapshots)
		}
	}
}

func TestUploader_NoticesAChangedObjectWithinAMinute(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for _, content := range [][]byte{nil, {}, []byte("cut")} {
		for victim := range 4 { // the full backup, and the last three segments
			for _, election := range []bool{false, true} {
				c, l := newBackupCluster(t, 3)
				l.member.env.Config().Limits.SurveyInterval = time.Hour
				for range 3 {
					l.overwrites(1)
					c.run(time.Minute)
				}
				before := c.catalog()
				o := slices.Concat(before.FullBackups, before.Logs[len(before.Logs)-3:])[victim]
				c.bucket.Set(o.Name(), content)
				if election {
					c.elect(l.id%3 + 1)
				}
				c.until("it is reported", func() bool {
					return c.leader().member.Status().Backup.Problem != ""
				})
				c.leader().wantFailing("objects_missing", "changed its size")
				c.run(10 * time.Minute)
				bases := c.catalog().Without(before.FullBackups[0]).FullBackups
				if len(bases) != 1 || bases[0].Time().Sub(before.End().Time()) > 130*time.Second {
					t.Errorf("%s became %q, and the new full backups are %v", o.Name(), content, bases)
				}
			}
		}
	}
}

// The probe's window moves on, and the leader forgets its oldest uploads.
func TestUploader_ALongLogRaisesNoFalseAlarm(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	c, l := newBackupCluster(t, 1)
	limits := &l.member.env.Config().Limits
	limits.UploadInterval = time.Second
	limits.SurveyInterval = 5 * time.Minute
	limits.FullBackupAfterBytes = 1 << 30
	for range 1100 {
		l.overwrites(1)
		l.awaitUploaded()
		l.wantFailing("", "")
	}
	c.wantSpans(1)
	c.bucket.Set(c.catalog().Logs[0].Name(), nil)
	c.run(limits.SurveyInterval + time.Second)
	l.wantFailing("objects_missing", "a log segment")
}

func TestUploader_ANewRecipientCausesOneFullBackup(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	c.run(time.Minute)
	for _, step := range []struct {
		recipients uint64
		backups    int
	}{{7, 2}, {7, 2}, {8, 3}, {0, 4}, {0, 4}} {
		l.kill()
		l.recipients = step.recipients
		l.endsEncryption = step.recipients == 0
		l.open()
		c.leader().overwrites(1)
		c.run(time.Minute)
		if found := c.catalog(); len(found.FullBackups) != step.backups || len(found.EtcdSnapshots) != step.backups {
			t.Fatalf("%+v: the bucket has %v and %v", step, found.FullBackups, found.EtcdSnapshots)
		}
	}
	c.wantSpans(1)
}

func TestUploader_NoClearTextInAnEncryptedSeries(t *testing.T) {
	mark.Named("a leader without recipients refuses an encrypted backup series").Expect(t)
	for _, hasFullBackup := range []bool{true, false} {
		c, l := newBackupCluster(t, 1)
		restart := func(recipients uint64) {
			l.recipients = recipients
			l.open()
			if !hasFullBackup {
				l.EndsNoBase()
			}
			c.leader().overwrites(1)
			c.run(time.Minute)
		}
		l.kill()
		restart(7)
		l.kill()
		c.bucket.Changed = func(name string, _ int64, _ bool) { t.Errorf("%s is in clear", name) }
		restart(0)
		l.wantFailing("log", "--backup-recipient=off")
		c.stopCleanly(l)
		c.bucket.Changed = nil
		hasFullBackup = true
		restart(7)
		l.wantFailing("", "")
		c.wantSpans(1)
	}
}

func TestUploader_KeepsTheLastGoodFullBackup(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	l.uploadsFullBackups(3)
	c.run(time.Minute)
	bases := c.catalog().FullBackups
	for _, o := range bases[1:] {
		c.bucket.Set(o.Name(), []byte("cut"))
	}
	c.bucket.Faults.Full = true
	l.member.env.Config().BackupKeep = time.Second
	c.run(5 * time.Minute)
	if c.catalog().FullBackups[0] != bases[0] {
		t.Fatal("the last good full backup was pruned")
	}
	c.bucket.Faults.Full = false
	c.until("pruning resumes", func() bool { return c.catalog().FullBackups[0] != bases[0] })
}

// The bucket takes no full backup in place of the missing objects until it is pruned.
func TestUploader_PrunesAFullBucketThatLacksObjects(t *testing.T) {
	for _, kind := range []archive.Kind{archive.FullBackup, archive.Log} {
		c, l := newBackupCluster(t, 1)
		l.uploadsFullBackups(5)
		l.overwrites(1)
		l.awaitUploaded()
		c.run(time.Minute)
		all := c.catalog()
		missing := all.FullBackups[len(all.FullBackups)-1]
		if kind == archive.Log {
			missing = all.Logs[len(all.Logs)-1]
		}
		if err := c.bucket.Remove(missing.Name()); err != nil {
			t.Fatal(err)
		}
		c.bucket.Faults.Full = true
		c.run(2 * time.Minute)
		l.kill() // the next leader must know the newest full backup too
		l.open()
		c.leader().member.env.Config().BackupKeep = time.Second
		c.run(5 * time.Minute)
		if left := c.catalog().FullBackups; len(left) != 3 {
			t.Errorf("without a %s object, these full backups are left: %v", kind, left)
		}
	}
}

func TestUploader_EtcdSnapshotInterval(t *testing.T) {
	for interval, want := range map[time.Duration]int{0: 0, time.Minute: 3, -1: 0} {
		c, l := newBackupCluster(t, 1)
		l.member.env.Config().EtcdSnapshotInterval = interval
		if interval < 0 {
			l.member.env.Config().Limits.FullBackupInterval = time.Minute
		}
		c.run(time.Minute)
		before := len(c.catalog().EtcdSnapshots)
		for range 3 {
			l.overwrites(1)
			c.run(70 * time.Second)
		}
		if got := len(c.catalog().EtcdSnapshots) - before; got != want {
			t.Errorf("an interval of %v gives %d further files, want %d", interval, got, want)
		}
	}
}

// The runbook takes the latest line of all members, so one that may be outdated must stay silent.
func TestUploader_LogsTheSeriesOnlyOnceCaughtUp(t *testing.T) {
	c, l := newBackupCluster(t, 3)
	c.run(time.Minute)
	f := c.testMember(l.id%3 + 1)
	logged := func() bool { return slices.Contains(f.lines[port.Info], "this cluster's backup series") }
	f.kill()
	f.lines = nil
	f.cut = true
	f.open()
	f.member.ports.Joined = func() {} // so it publishes itself, as a server does
	c.rewire()
	c.run(time.Minute)
	if logged() {
		t.Error("an isolated member has logged its series")
	}
	f.cut = false
	c.until("it logs the series", logged)
}

// The next leader has a snapshot in place of the entries between the last note and the last upload.
func TestUploader_BridgesAnUnrecordedSegment(t *testing.T) {
	mark.Named("a leader that lacks entries continues an unrecorded log segment").Expect(t)
	for _, cloned := range []bool{false, true} {
		c, l := newBackupCluster(t, 3)
		f, other, upload := c.uploadWithoutNote(l)
		last := c.catalog().Logs[upload]
		l.kill()
		if before := f.member.log.Floor(); before < last.First || before > last.Index {
			t.Fatalf("the snapshot of entry %d is not within %s", before, last.Name())
		}
		spans := 1
		if cloned {
			_ = c.bucket.Remove(last.Name())
			last.ID++
			c.bucket.Set(last.Name(), []byte("x"))
			spans++
		}
		other.cut = false
		c.leader().overwrites(1)
		f.awaitUploaded()
		c.run(2 * time.Minute)
		c.wantSpans(spans)
		f.wantFailing("", "")
	}
}

// The next term resumes from the last note, also if this member leads it.
func TestUploader_NeedsTheWALUntilANoteCommits(t *testing.T) {
	c, l := newBackupCluster(t, 3)
	c.run(time.Minute)
	noted := l.member.machine.BackupProgress().LastUpload()
	l.overwrites(1)
	for _, s := range c.members {
		s.cut = s != l
	}
	c.until("an upload awaits its note", func() bool { return l.member.UploadsAfter() > noted })
	if got := l.member.uploader.NeedsAfter(); got != noted {
		t.Errorf("the WAL is kept after entry %d, but the last note has %d", got, noted)
	}
}

// uploadWithoutNote lets leader l upload a log segment that no note records, and returns its place
// in the catalog. Follower f has a snapshot in place of its first entries, and other is cut off.
func (c *cluster) uploadWithoutNote(l *testMember) (f, other *testMember, uploads int) {
	f, other = c.testMember(l.id%3+1), c.testMember((l.id+1)%3+1)
	f.cut = true
	for range 30 {
		l.overwrites(10)
		l.compactsAll()
		l.awaitUploaded()
	}
	l.turn(l.member.storage.Defragment) // releases the WAL
	c.run(time.Second)
	uploads = len(c.catalog().Logs)
	l.overwrites(1)
	f.cut = false
	c.until("the follower is level", level(l, f))
	other.cut = true
	l.overwrites(1)
	c.until("an upload awaits its note", func() bool { return len(c.catalog().Logs) > uploads })
	return f, other, uploads
}
