package node

import (
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
)

func TestUploader_AFollowerWhoseClockLagsRaisesNoAlert(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for _, lag := range []time.Duration{0, time.Second, 10 * time.Second} {
		c, l := newBackupCluster(t, 3)
		s := c.testMember(l.id%3 + 1)
		s.Skew(-lag)
		var most time.Duration
		for end := c.now() + 2*time.Minute; c.now() < end; c.run(50 * time.Millisecond) {
			l.apply(put("k", 0))
			most = max(most, s.member.Status().Backup.PendingAge)
		}
		if most > time.Minute {
			t.Errorf("with a lag of %v it says %v, and the leader %v", lag, most,
				l.member.Status().Backup.PendingAge)
		}
	}
}

func TestUploader_AClockThatWasAheadStopsNoPruning(t *testing.T) {
	for _, ahead := range []time.Duration{0, 365 * 24 * time.Hour} {
		c, l := newBackupCluster(t, 1)
		l.member.env.Config().Limits.FullBackupInterval, l.member.env.Config().BackupKeep = time.Minute, 2*time.Minute
		l.Skew(ahead)
		for range 20 {
			l.overwrites(1)
			c.run(time.Minute)
			l.Skew(0)
		}
		bases, b := 0, l.member.Status().Backup
		_ = c.bucket.List(b.History+"/base/", "", func(string, int64) bool { bases++; return true })
		if bases > 6 {
			t.Errorf("once ahead by %v: %d bases are kept, and it says %+v", ahead, bases, b)
		}
	}
}

func TestUploader_AClockThatJumpsAheadPrunesNothingRecent(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	l.member.env.Config().BackupKeep = 7 * 24 * time.Hour
	l.uploadsFullBackups(5)
	c.bucket.Changed = func(name string, _ int64, removed bool) {
		if removed {
			t.Errorf("%s is pruned", name)
		}
	}
	for range 10 { // as if two leaders alternated
		for _, ahead := range []time.Duration{365 * 24 * time.Hour, 0} {
			l.Skew(ahead)
			l.overwrites(1)
			c.run(time.Minute)
		}
	}
}
