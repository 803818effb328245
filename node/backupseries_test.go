package node

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/statemachine/format"
)

func (c *cluster) series() string { return c.leader().member.machine.BackupProgress().History }

// reboot starts stopped members in new places, which is also what a clone does.
func (c *cluster) reboot(members ...*testMember) {
	for _, s := range members {
		s.moves++
		s.open()
	}
}

func (c *cluster) killAll() {
	for _, s := range c.members {
		s.kill()
	}
}

// writeAndUpload returns once a new write is uploaded.
func (c *cluster) writeAndUpload() {
	c.leader().overwrites(1)
	c.leader().awaitUploaded()
}

// wantCandidates checks the series among which a restore needs a choice.
func (c *cluster) wantCandidates(want ...string) {
	c.t.Helper()
	got, err := archive.ListCandidates(c.bucket)
	slices.Sort(want)
	if err != nil || !slices.Equal(got, want) {
		c.t.Fatalf("the candidates are %v, error %v; want %v", got, err, want)
	}
}

// wantUnbroken checks that the series restores every revision from one on, and raises no alert.
func (c *cluster) wantUnbroken(lineage string, from int64) {
	c.t.Helper()
	l := c.leader()
	spans := c.catalog().Intervals()
	if len(spans) != 1 || spans[0].From.Revision > from ||
		spans[0].To.Revision != l.member.machine.Revision() {
		c.t.Fatalf("at revision %d, the bucket offers %v", l.member.machine.Revision(), spans)
	}
	if got := l.member.Status().Backup; got.Lineage != lineage || got.Problem != "" {
		c.t.Fatalf("the status is %+v, want lineage %s and no problem", got, lineage)
	}
}

// The original is quiet, so only a crash and a reboot would look the same.
func TestSeries_ACloneLeavesTheOriginalsAlone(t *testing.T) {
	for _, members := range []int{1, 3} {
		c, l := newBackupCluster(t, members)
		l.uploadsFullBackups(4)
		c.run(time.Minute)
		original := c.series()
		l.overwrites(3) // the last of these is not uploaded
		c.killAll()
		c.bucket.Changed = func(name string, _ int64, _ bool) {
			if strings.HasPrefix(name, original+"/") {
				t.Errorf("the clone has changed %s", name)
			}
		}
		c.config.BackupKeep = time.Hour
		c.reboot(c.members...)
		c.writeAndUpload()
		c.run(time.Minute)
		c.wantUnbroken(original, 1)
		c.leader().member.env.Config().BackupKeep = time.Second
		c.leader().uploadsFullBackups(4)
		c.run(time.Minute)
		c.wantCandidates(original, c.series())
		c.stopCleanly(c.members...)
	}
}

func TestSeries_ASuccessorReplacesAClosedOne(t *testing.T) {
	for _, members := range []int{1, 3} {
		c, _ := newBackupCluster(t, members)
		first := c.series()
		for range 3 {
			before := c.series()
			c.leader().overwrites(2)
			c.stopCleanly(c.members...)
			c.reboot(c.members...)
			c.writeAndUpload()
			c.run(time.Minute)
			c.wantUnbroken(first, 1)
			c.wantCandidates(c.series())
			if c.series() == before {
				t.Fatal("the series has survived a reboot")
			}
		}
		c.leader().member.env.Config().BackupKeep = time.Second
		c.leader().member.env.Config().EtcdSnapshotInterval = time.Second
		for range 5 {
			c.leader().uploadsFullBackups(1)
			c.run(time.Minute)
		}
		_ = c.bucket.List("", "", func(name string, _ int64) bool {
			if !strings.HasPrefix(name, c.series()+"/") {
				t.Errorf("%s is not pruned", name)
			}
			return true
		})
	}
}

func TestSeries_AStopAloneDoesNotProveASuccessor(t *testing.T) {
	t.Run("there is another", func(t *testing.T) {
		c, l := newBackupCluster(t, 1)
		all := []string{c.series()}
		c.stopCleanly(l)
		image := l.disk
		for range 2 {
			l.disk = image.Clone()
			c.reboot(l)
			c.writeAndUpload()
			all = append(all, c.series())
			l.kill()
		}
		c.wantCandidates(all...)
	})
	t.Run("it lacks a write", func(t *testing.T) {
		c, l := newBackupCluster(t, 1)
		original, image := c.series(), l.disk.Clone()
		l.overwrites(1)
		c.stopCleanly(l)
		l.disk = image
		c.reboot(l)
		c.writeAndUpload()
		c.wantCandidates(original, c.series())
	})
	// With equal numbers of writes, both logs end at the same index and term.
	for _, writes := range []int{5, 20} {
		t.Run(fmt.Sprintf("it has %d other writes", writes), func(t *testing.T) {
			c, l := newBackupCluster(t, 1)
			c.run(time.Minute)
			l.kill()
			image, bucket := l.disk.Clone(), c.bucket
			l.open()
			original := c.series()
			c.leader().overwrites(5)
			c.stopCleanly(l)
			c.bucket = nil // the clone first runs without --backup-to
			l.disk = image
			c.reboot(l)
			c.run(time.Minute)
			c.leader().overwrites(writes)
			l.kill()
			c.bucket = bucket
			c.reboot(l)
			c.writeAndUpload()
			c.wantCandidates(original, c.series())
		})
	}
	t.Run("the other members went on", func(t *testing.T) {
		c, l := newBackupCluster(t, 3)
		original := c.series()
		c.run(time.Minute)
		c.stopCleanly(l)
		c.run(time.Minute)
		l.open()
		c.killAll()
		c.reboot(c.members...)
		c.writeAndUpload()
		c.wantCandidates(original, c.series())
	})
}

// clone starts copies of the members' disks in another world, with a copy of the bucket.
func (c *cluster) clone() *cluster {
	other, _ := newBackupCluster(c.t, len(c.members))
	other.killAll()
	other.run(10 * time.Minute)
	other.bucket.Take(c.bucket)
	for i, s := range other.members {
		s.disk = c.members[i].disk.Clone()
	}
	other.reboot(other.members...)
	return other
}

// receiveSeries copies a series from another cluster's bucket, as if they shared one.
func (c *cluster) receiveSeries(from *cluster, series string) {
	_ = from.bucket.List(series+"/", "", func(name string, _ int64) bool {
		object, _ := from.bucket.Get(name) // the bucket is healthy
		content, _ := io.ReadAll(object)
		c.bucket.Set(name, content)
		return true
	})
}

// The restore runbook stops the original, which then has exactly the state that was copied.
func TestSeries_ACloneDoesNotReplaceAnOriginalThatStopsLater(t *testing.T) {
	for _, members := range []int{1, 3} {
		c, l := newBackupCluster(t, members)
		l.overwrites(3)
		c.run(time.Minute)
		original := c.series()
		clone := c.clone()
		clone.writeAndUpload()
		for _, s := range c.members {
			if s != l {
				c.stopCleanly(s)
			}
		}
		c.stopCleanly(l)
		clone.receiveSeries(c, original)
		clone.wantCandidates(original, clone.series())

		clone.bucket.Changed = func(name string, _ int64, _ bool) {
			if strings.HasPrefix(name, original+"/") {
				t.Errorf("the clone has changed %s", name)
			}
		}
		clone.leader().member.env.Config().BackupKeep = time.Second
		for range 5 {
			clone.leader().uploadsFullBackups(1)
			clone.run(time.Minute)
		}
	}
}

func TestSeries_ACloneDoesNotReplaceAnOriginalThatRestarts(t *testing.T) {
	for _, members := range []int{1, 3} {
		c, l := newBackupCluster(t, members)
		l.overwrites(3)
		c.run(time.Minute)
		original := c.series()
		c.stopCleanly(c.members...)
		clone := c.clone()
		clone.writeAndUpload()
		for _, s := range c.members {
			s.open()
		}
		c.writeAndUpload() // a real member publishes its URLs at each start
		c.receiveSeries(clone, clone.series())
		c.wantCandidates(original, clone.series())
		c.stopCleanly(c.members...)
		c.wantCandidates(original, clone.series())
	}
}

func TestSeries_ARollingRebootKeepsIt(t *testing.T) {
	c, _ := newBackupCluster(t, 3)
	series := c.series()
	for range 2 {
		for _, s := range c.members {
			c.run(time.Second)
			s.kill()
			c.reboot(s)
			c.writeAndUpload()
		}
	}
	c.wantCandidates(series)
}

func TestSeries_ACrashLoopTakesNoFullBackup(t *testing.T) {
	for _, reboots := range []bool{false, true} {
		c, l := newBackupCluster(t, 1)
		c.run(time.Minute)
		first := c.series()
		for i := range 20 {
			l.kill()
			if reboots {
				l.moves++
			}
			l.open()
			c.leader().overwrites(1)
			c.run(time.Duration(i*i) * 50 * time.Millisecond)
		}
		c.run(time.Minute)
		c.wantUnbroken(first, 1)
		states := 0
		all, _ := archive.List(c.bucket)
		for _, series := range all {
			states += len(series.FullBackups) + len(series.EtcdSnapshots)
		}
		if states != 2 || !reboots && len(all) != 1 {
			t.Errorf("reboots %t: the bucket has %d states in %d series", reboots, states, len(all))
		}
	}
}

// A clone with a bucket of its own, or an operator who deletes the predecessor.
func TestSeries_ASuccessorReplacesMissingObjects(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	first := c.series()
	l.kill()
	c.bucket.Take(c.world.NewBucket())
	c.reboot(l)
	c.leader().overwrites(1)
	c.run(2 * time.Minute)
	c.wantUnbroken(first, 2)
}

func TestSeries_AnUpgradeKeepsIt(t *testing.T) {
	c, l := newBackupClusterAt(t, 1, format.BackupLinks)
	series := c.series()
	c.stopCleanly(l)
	l.known = 0
	c.reboot(l)
	c.writeAndUpload()
	c.run(time.Minute)
	c.wantCandidates(series)
	l.kill()
	c.reboot(l)
	c.writeAndUpload()
	c.wantCandidates(series, c.series())
}

// A machine loses its power many times within the interval of full backups, and for many of them.
func TestSeries_ALoopOfPowerLossesAddsOnlyTheLog(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	c.run(time.Minute)
	first := c.series()
	c.config.Limits.FullBackupInterval = 30 * time.Second
	states := func() (n int) {
		return len(c.catalog().FullBackups) + len(c.catalog().EtcdSnapshots)
	}
	for range 10 {
		l.kill()
		c.reboot(l)
		c.writeAndUpload()
		c.run(c.config.Limits.SurveyInterval / 2)
	}
	c.wantUnbroken(first, 1)
	if states() != 2 {
		t.Errorf("the bucket has %d states", states())
	}
	if c.run(time.Minute); states() != 4 {
		t.Errorf("once the power stays, the bucket has %d states", states())
	}
}

// The predecessor's last segment has no note, and the next leader got its entries as a snapshot.
func TestSeries_ASuccessorInheritsEntriesThatItLacks(t *testing.T) {
	mark.Named("a successor inherits its predecessor's unrecorded log segments").Expect(t)
	c, l := newBackupCluster(t, 3)
	first := c.series()
	f, other, _ := c.uploadWithoutNote(l)
	c.killAll()
	other.cut = false
	c.reboot(f, other)
	c.writeAndUpload()
	c.run(2 * time.Minute)
	c.wantUnbroken(first, 1)
}

// slowLists makes each listing of a member take longer than an upload waits for it.
func (s *testMember) slowLists(takes time.Duration) {
	s.member.ports.Backup.ListLane = s.host.LaneApart("slow lists", takes, takes)
}

func TestSeries_ASlowListingStillProvesACleanStop(t *testing.T) {
	mark.Named("a successor finds its predecessor's clean stop after its upload").Expect(t)
	for takes, proves := range map[time.Duration]bool{20 * time.Second: true, time.Hour: false} {
		c, l := newBackupCluster(t, 1)
		first := c.series()
		c.stopCleanly(l)
		c.reboot(l)
		l.slowLists(takes)
		c.writeAndUpload()
		c.wantCandidates(first, c.series())
		c.run(takes + time.Minute)
		if proves {
			c.wantCandidates(c.series())
		} else { // an original could have stopped meanwhile
			c.wantCandidates(first, c.series())
		}
	}
}

// The bucket is so slow that a successor stops before a note records any of its uploads.
func TestSeries_AnEarlyCleanStopLeavesOneCandidate(t *testing.T) {
	for _, lasts := range []time.Duration{0, 300 * time.Millisecond, 700 * time.Millisecond} {
		c, l := newBackupCluster(t, 1)
		first := c.series()
		c.stopCleanly(l)
		before := first
		for range 3 {
			c.reboot(l)
			const takes = 400 * time.Millisecond
			l.slowLists(takes)
			l.member.ports.Backup.LogLane = l.host.LaneApart("slow log", takes, takes)
			c.leader().overwrites(1)
			c.until("a successor begins", func() bool { return c.series() != before })
			before = c.series()
			c.run(lasts)
			c.stopCleanly(l)
		}
		c.reboot(l)
		c.writeAndUpload()
		c.run(time.Minute)
		c.wantCandidates(c.series())
		c.wantUnbroken(first, 1)
	}
}
