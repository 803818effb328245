package node

import (
	"slices"
	"testing"
	"time"

	"github.com/detcd/detcd/node/backup/archive"
)

// stopCleanly stops members at once, and waits until their processes have ended.
func (c *cluster) stopCleanly(members ...*testMember) {
	stopped := 0
	for _, s := range members {
		s.turn(func() { s.member.Stop(func() { stopped++ }) })
	}
	c.until("the members have stopped", func() bool { return stopped == len(members) })
	for _, s := range members {
		s.kill()
	}
}

func TestUploader_ACleanStopUploadsTheTail(t *testing.T) {
	atOnce := func(c *cluster, _ *testMember, _ []*testMember) { c.stopCleanly(c.members...) }
	for name, test := range map[string]struct {
		members int
		stop    func(c *cluster, leader *testMember, followers []*testMember)
	}{
		"alone":   {1, atOnce},
		"at once": {3, atOnce},
		"leader first": {3, func(c *cluster, leader *testMember, followers []*testMember) {
			c.stopCleanly(leader)
			c.stopCleanly(followers[0])
			c.stopCleanly(followers[1])
		}},
		"leader last": {3, func(c *cluster, leader *testMember, followers []*testMember) {
			c.stopCleanly(followers...)
			c.until("it steps down", func() bool { return !leader.member.env.IsLeader() })
			c.run(time.Minute)
			c.stopCleanly(leader)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c, l := newBackupCluster(t, test.members)
			l.overwrites(1)
			l.awaitUploaded()
			l.overwrites(3)
			owed := l.member.machine.BackupProgress()
			before := c.survey().Tip
			test.stop(c, l, slices.DeleteFunc(slices.Clone(c.members),
				func(s *testMember) bool { return s == l }))
			found, err := archive.Summarize(c.bucket, owed.History)
			if err != nil || before.Index >= owed.Written || found.Tip.Index < owed.Written {
				t.Fatalf("the backups went from %v to %v, error %v; want entry %d",
					before, found.Tip, err, owed.Written)
			}
			if found.Tip.Time().Sub(before.Time()) >= time.Minute {
				t.Errorf("%v is dated after its leader stepped down", found.Tip)
			}
			for _, s := range c.members {
				s.open()
			}
			c.leader().overwrites(1)
			c.leader().awaitUploaded()
			c.wantSpans(1)
		})
	}
}

func TestUploader_ARollingRestartKeepsTheHistory(t *testing.T) {
	c, _ := newBackupCluster(t, 3)
	for _, away := range []bool{false, true} {
		for _, s := range c.members {
			c.leader().overwrites(2)
			c.bucket.Faults.Away = away
			c.stopCleanly(s)
			c.bucket.Faults.Away = false
			s.open()
			c.run(time.Second)
		}
	}
	c.run(time.Minute)
	c.wantSpans(1)
}

// The note may still commit. A second copy can have another size, which would look like damage.
func TestUploader_AFormerLeaderDoesNotRepeatItsLastUpload(t *testing.T) {
	c, l := newBackupCluster(t, 3)
	c.run(time.Minute)
	history := l.member.machine.BackupProgress().History
	want := len(c.catalog().Logs) + 1
	wantUploads := func() {
		t.Helper()
		found, err := archive.ListFrom(c.bucket, history, 0)
		if err != nil || len(found.Logs) != want {
			t.Fatalf("the bucket has %v, error %v; want %d segments", found, err, want)
		}
	}
	l.overwrites(1)
	for _, s := range c.members {
		s.cut = true
	}
	c.until("it steps down", func() bool { return !l.member.env.IsLeader() })
	wantUploads()
	c.stopCleanly(l)
	wantUploads()
}
