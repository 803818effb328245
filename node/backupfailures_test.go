package node

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/node/port"
)

// wantFailing checks the reported causes, separated by blanks, and a part of the problem's text.
func (s *testMember) wantFailing(causes, text string) {
	s.c.t.Helper()
	status := s.member.Status().Backup
	var got []string
	for cause, failing := range status.Causes() {
		if failing {
			got = append(got, cause)
		}
	}
	if strings.Join(got, " ") != causes || !strings.Contains(status.Problem, text) {
		s.c.t.Fatalf("got %v, %q; want [%s], %q", got, status.Problem, causes, text)
	}
}

// denying rejects the uploads to one folder, or all deletes.
type denying struct {
	port.Bucket
	what   string
	denied int
}

func (d *denying) Put(name string, write func(io.Writer) error) (int64, error) {
	if strings.Contains(name, d.what) {
		d.denied++
		return 0, errors.New("access denied")
	}
	return d.Bucket.Put(name, write)
}

func (d *denying) Remove(name string) error {
	if d.what == "delete" {
		return errors.New("access denied")
	}
	return d.Bucket.Remove(name)
}

// The log keeps flowing in all these cases, so the unshipped age shows nothing.
func TestUploader_ReportsEachFailureWhileItLasts(t *testing.T) {
	for cause, what := range map[string]string{
		"full_backup": "/base/", "etcd_snapshot": "/etcd/", "prune": "delete",
	} {
		t.Run(cause, func(t *testing.T) {
			c, l := newBackupCluster(t, 1)
			l.uploadsFullBackups(2)
			c.run(time.Minute)
			l.member.ports.Backup.Bucket = &denying{Bucket: c.bucket, what: what}
			l.member.env.Config().Limits.SurveyInterval = time.Hour
			l.member.env.Config().Limits.FullBackupInterval = time.Second
			l.overwrites(1)
			c.run(30 * time.Second)
			l.member.env.Config().BackupKeep = time.Second
			c.run(time.Minute)
			l.awaitUploaded()
			l.wantFailing(cause, "access denied")
			l.member.ports.Backup.Bucket = c.bucket
			c.run(3 * time.Minute)
			l.wantFailing("", "")
		})
	}
}

func TestUploader_RepairsAndReportsAnEmptiedBucketBetweenSurveys(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	l.member.env.Config().Limits.SurveyInterval = time.Hour
	c.run(time.Minute)
	c.bucket.Take(c.world.NewBucket())
	l.overwrites(3)
	c.run(70 * time.Second)
	c.wantSpans(1)
	c.run(30 * time.Minute)
	l.wantFailing("objects_missing", "lifecycle rules")
	c.run(31 * time.Minute)
	l.wantFailing("", "")
}

func TestUploader_BacksOffWhenTheFirstBaseFails(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	l.member.env.Config().Limits.SurveyInterval = time.Hour
	bucket := &denying{Bucket: c.bucket, what: "/base/"}
	l.member.ports.Backup.Bucket = bucket
	c.bucket.Take(c.world.NewBucket())
	c.run(10 * time.Minute)
	l.wantFailing("full_backup objects_missing", "access denied")
	if bucket.denied > 15 {
		t.Errorf("%d attempts in ten minutes", bucket.denied)
	}
	l.member.ports.Backup.Bucket = c.bucket
	c.run(70 * time.Second)
	c.wantSpans(1)
}

// failingList fails the next listing only.
type failingList struct {
	port.Bucket
	failed bool
}

func (f *failingList) List(prefix, after string, visit func(string, int64) bool) error {
	if !f.failed {
		f.failed = true
		return errors.New("slow down")
	}
	return f.Bucket.List(prefix, after, visit)
}

// The failed probe brings the next survey forward, which finds the repaired backups.
func TestUploader_AnEarlySurveyDoesNotHideAnEmptiedBucket(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	l.member.env.Config().Limits.SurveyInterval = time.Hour
	c.run(time.Minute)
	c.bucket.Take(c.world.NewBucket())
	c.run(2 * time.Minute)
	l.wantFailing("objects_missing", "lifecycle rules")
	l.member.ports.Backup.Bucket = &failingList{Bucket: c.bucket}
	c.run(30 * time.Minute)
	l.wantFailing("objects_missing", "lifecycle rules")
	c.run(35 * time.Minute)
	l.wantFailing("", "")
}

func TestUploader_AGapDoesNotHideAnEmptiedBucket(t *testing.T) {
	mark.Named("entries leave the WAL before they are uploaded, so a full backup follows").Expect(t)
	c, l := newBackupCluster(t, 1)
	c.bucket.Faults.Full = true
	for range outageRounds {
		l.overwrites(10)
		l.compactsAll()
	}
	for _, emptied := range []bool{false, true} {
		if emptied {
			c.bucket.Take(c.world.NewBucket())
		}
		c.run(3 * time.Minute)
		if b := l.member.Status().Backup; b.Failing[backup.TaskIntact] != emptied {
			t.Errorf("emptied: %t, but the leader reports %q", emptied, b.Problem)
		}
	}
}
