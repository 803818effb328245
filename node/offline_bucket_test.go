package node_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

func lastHistory(t *testing.T, c *node.Cluster) *offline.BucketReader {
	t.Helper()
	all, err := archive.List(c.Bucket())
	if err != nil {
		t.Fatal(err)
	}
	return &offline.BucketReader{Bucket: c.Bucket(), Catalog: all[len(all)-1]}
}

// restoresAs checks that a moment of the last history has a revision.
func restoresAs(t *testing.T, c *node.Cluster, at offline.RecoveryTarget, revision int64) {
	t.Helper()
	_, point, err := lastHistory(t, c).StateAt(at, store.External{})
	if err != nil {
		t.Errorf("the leader says %+v, and a restore: %v", c.Leader().Member().Status().Backup, err)
	} else if point.Revision != revision {
		t.Errorf("%v is restored as %v, not as revision %d", at, point, revision)
	}
}

// The cluster finds the member out and goes on. The bucket has all entries, and a good base.
func TestUploaded_OutlastsALeaderWhoseStateDiffered(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	blamed := map[archive.Kind]int{}
	for second := range 20 { // twice the time between two comparisons
		c, wrong := node.NewBackupCluster(t, 3)
		for range 30 + second {
			wrong.Overwrites(1)
			c.Run(time.Second)
		}
		if wrong.Strays(); second >= 10 {
			wrong.OwesBase()
		}
		wrong.Overwrites(1)
		c.Until("it has ended", func() bool { return errors.Is(wrong.Failure(), integrity.ErrDiffers) })
		wrong.Kill()
		l := c.Leader()
		for range 10 {
			l.Overwrites(1)
			c.Run(time.Minute)
		}
		restoresAs(t, c, offline.RecoveryTarget{}, l.View().Revision())
		from := lastHistory(t, c)
		from.OnSkip = func(bad *offline.ObjectError) { blamed[bad.Object.Kind]++ }
		_, _, _ = from.StateAt(offline.RecoveryTarget{}, store.External{}) // it was judged above
		found, err := from.Verify(offline.Resources{})
		if err != nil {
			t.Fatal(err)
		}
		for _, bad := range found.Bad {
			blamed[bad.Object.Kind]++
			at := offline.RecoveryTarget{Index: bad.Object.Index}
			if _, _, err := from.StateAt(at, store.External{}); err == nil && second < 10 {
				t.Errorf("%v is restored, though no hash confirms it", at)
			}
		}
	}
	if blamed[archive.Log] == 0 || blamed[archive.FullBackup] == 0 {
		t.Errorf("the wrong leaders have uploaded %v", blamed)
	}
}

// By its second term an old copy is beyond the bucket, so only a restore tells the two logs apart.
func TestUploaded_AForkThatNoLeaderNotices(t *testing.T) {
	c, l := node.NewBackupCluster(t, 1)
	c.Run(time.Minute)
	old := l.Disk().Clone()
	l.Overwrites(3)
	l.Ships()
	l.Kill()
	c.SetAway(true)
	l.SetDisk(old)
	l.Open()
	c.Leader().Overwrites(9)
	l.Kill()
	c.SetAway(false)
	l.Open()
	c.Leader().Ships()
	wantBranches(t, lastHistory(t, c), l.View().Revision(), 4)
}

// wantBranches checks that a restore reports a fork, and that each branch has its revision.
func wantBranches(t *testing.T, from *offline.BucketReader, revisions ...int64) {
	t.Helper()
	_, _, err := from.StateAt(offline.RecoveryTarget{}, store.External{})
	fork, ok := errors.AsType[*offline.ForkError](err)
	if !ok || len(fork.Branches) != len(revisions) {
		t.Fatalf("got %v, want %d branches", err, len(revisions))
	}
	if _, err := from.Verify(offline.Resources{}); !errors.As(err, new(*offline.ForkError)) {
		t.Errorf("verification gives %v, want the fork", err)
	}
	for index, want := range map[uint64]bool{fork.After.Index: true, fork.After.Index + 1: false} {
		_, _, err = from.StateAt(offline.RecoveryTarget{Index: index}, store.External{})
		if (err == nil) != want {
			t.Errorf("the fork is after %v, and entry %d gives %v", fork.After, index, err)
		}
	}
	for i, b := range fork.Branches {
		from.Branch = b.Name
		_, point, err := from.StateAt(offline.RecoveryTarget{}, store.External{})
		if err != nil || point.Revision != revisions[i] {
			t.Errorf("%+v gives %v, error %v; want revision %d", b, point, err, revisions[i])
		}
		if found, err := from.Verify(offline.Resources{}); err != nil || len(found.Bad) > 0 {
			t.Errorf("%+v does not verify: %v %v", b, found.Bad, err)
		}
	}
}

func TestUploaded_ACloneForksTheSeriesAndTheOriginalLeavesIt(t *testing.T) {
	for _, version := range []format.Version{format.FileNames, format.Newest} {
		c, l := node.NewBackupClusterAt(t, 1, version)
		c.Run(65 * time.Second)
		clone := l.Clone()
		clone.Overwrites(1)
		clone.Ships()
		l.Overwrites(10)
		l.Ships()
		wantBranches(t, lastHistory(t, c), 11, 2)
		c.Run(70 * time.Second)
		restoresAs(t, c, offline.RecoveryTarget{}, 11)
	}
}

func TestUploaded_OverlappingUploadsAreNoFork(t *testing.T) {
	for _, version := range []format.Version{format.FileNames, format.Newest} {
		c, l := node.NewBackupClusterAt(t, 3, version)
		c.Run(time.Minute)
		l.Overwrites(1)
		c.Until("an upload awaits its note", func() bool {
			return lastHistory(t, c).Catalog.End().Revision == 2
		})
		l.Kill()
		c.Leader().Overwrites(1)
		c.Run(time.Minute)
		logs := lastHistory(t, c).Catalog.Logs
		sameStart := func(a, b archive.Object) bool { return a.First == b.First }
		if len(slices.CompactFunc(slices.Clone(logs), sameStart)) == len(logs) {
			t.Fatalf("no segments overlap: %v", logs)
		}
		restoresAs(t, c, offline.RecoveryTarget{}, 3)
	}
}

func TestUploaded_ASeriesSpansTheFormatUpgrade(t *testing.T) {
	c, l := node.NewBackupClusterAt(t, 1, format.FileNames)
	for _, linked := range []bool{false, true} {
		c.Leader().Overwrites(5)
		c.Run(time.Minute)
		if head := lastHistory(t, c).Catalog.Head(); (head.ID != 0) != linked {
			t.Errorf("format %d has written %s", l.View().Format(), head.Name())
		}
		l.Upgrade()
	}
	for revision := range int64(11) {
		restoresAs(t, c, offline.RecoveryTarget{Revision: revision + 1}, revision+1)
	}
	found, err := lastHistory(t, c).Verify(offline.Resources{})
	if err != nil || len(found.Bad) > 0 || len(found.Intervals) != 1 ||
		len(found.Intervals[0].FullBackups) != 2 {
		t.Errorf("got %+v, error %v; want one interval with two full backups", found, err)
	}
}

// The clock is right at the moment that is asked for, and for minutes around it.
func TestUploaded_AClockThatWasWrongAtAnotherTime(t *testing.T) {
	const year = 365 * 24 * time.Hour // so that no time is before 1970
	for name, skew := range map[string]struct{ before, after time.Duration }{
		"never":        {},
		"ahead before": {before: 48 * time.Hour},
		"behind after": {after: -48 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			c, l := node.NewBackupCluster(t, 1)
			writes := func(minutes int, skew time.Duration) {
				l.Skew(year + skew)
				for range minutes {
					l.Overwrites(1)
					c.Run(time.Minute)
				}
			}
			writes(1, 0)
			writes(1, skew.before)
			writes(5, 0)
			at := l.Date().Add(year - time.Second)
			revision := l.View().Revision()
			writes(5, 0)
			writes(1, skew.after)
			writes(5, 0)
			if name == "never" {
				restoresAs(t, c, offline.RecoveryTarget{Time: at}, revision)
				return
			}
			_, _, err := lastHistory(t, c).StateAt(offline.RecoveryTarget{Time: at},
				store.External{})
			if err == nil ||
				!strings.Contains(err.Error(), fmt.Sprintf("after revision %d ", revision)) {
				t.Errorf("revision %d is not offered: error %v", revision, err)
			}
			restoresAs(t, c, offline.RecoveryTarget{Revision: revision}, revision)
		})
	}
}
