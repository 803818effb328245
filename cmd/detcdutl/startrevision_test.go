package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/core"
)

// luaRevisionLimit is the first number with more than the 14 digits that Lua prints.
const luaRevisionLimit = 100_000_000_000_000

// Each way to a new cluster follows each other, and each must end the watches of the one before.
func TestStartRevision_NoSequenceReusesARevision(t *testing.T) {
	suite.Long(t, suite.RealTime)
	bucket, dir, files := t.TempDir(), t.TempDir(), t.TempDir()
	config := configFor(dir)
	config.BackupTo = urlOf(bucket)
	var seen int64
	// serve resumes a watch, writes, and saves a snapshot. The stop uploads the write.
	serve := func(name string) {
		member := startedWith(t, config)
		during(t, member, func(ctx context.Context, c *clientv3.Client) error {
			watch := c.Watch(ctx, "k", clientv3.WithRev(seen+1))
			put, err := c.Put(ctx, "k", name)
			if err != nil || put.Header.Revision <= seen || put.Header.Revision >= luaRevisionLimit {
				return fmt.Errorf("%s: %v after revision %d: %v", name, put, seen, err)
			}
			if resumed := <-watch; seen > 2 && !errors.Is(resumed.Err(), rpctypes.ErrCompacted) {
				t.Errorf("%s: a watch has resumed with %v", name, resumed)
			}
			seen = put.Header.Revision
			soonSo(t, "it has a full backup", func() bool {
				all := listed(t, bucket)
				return len(all) > 0 && len(all[len(all)-1].Spans) > 0 &&
					all[len(all)-1].Spans[0].To.Revision >= seen-1
			})
			file, err := c.Snapshot(ctx)
			if err != nil {
				return err
			}
			content, err := io.ReadAll(file)
			return errors.Join(err, file.Close(), os.WriteFile(filepath.Join(files, name), content, 0o600))
		})
	}
	serve("early")
	serve("late")
	fromBucket := "restore --from " + urlOf(bucket) + " --series " + listed(t, bucket)[0].History
	early, late := fromBucket+" --to-revision 2", fromBucket
	file := func(name string) string { return "snapshot restore " + filepath.Join(files, name) }
	for i, command := range []string{file("late"), file("early"), file("late"), late, early, late,
		"recover", file("early"), "recover", early, file("3")} {
		if command != "recover" {
			says(t, "set-aside --min-free=0 --data-dir", dir)
		}
		out := says(t, command, "--data-dir", dir, "--start-revision=auto")
		if strings.Contains(out, "has a successor") != strings.HasPrefix(command, fromBucket) {
			t.Errorf("%s printed:\n%s", command, out)
		}
		serve(fmt.Sprint(i))
	}
	// A late member of the last cluster must not be told to choose another revision.
	out := says(t, early, "--data-dir", vacant(t), fmt.Sprint("--start-revision=", seen-1))
	if !strings.Contains(out, "expected if this member belongs") || strings.Contains(out, "again") {
		t.Errorf("a late member's restore printed:\n%s", out)
	}
	// Another machine has only the bucket.
	mentions(t, says(t, early, "--data-dir", vacant(t), "--start-revision=auto"),
		fmt.Sprint("begins at revision ", seen+core.RevisionMargin))
	mentions(t, says(t, early+" --bump-revision=1000000000 --mark-compacted --data-dir", vacant(t)),
		"WARNING: revisions go backwards", "begins at revision 1000000002")
	// Nor must one that repeats the flags of a cluster that was restored with a bump.
	bump := fmt.Sprint("--bump-revision=", seen-3)
	mentions(t, says(t, early, bump, "--mark-compacted", "--data-dir", vacant(t)),
		"expected if this member belongs")
	for _, command := range []string{late, file("late")} {
		made := vacant(t)
		mentions(t, refuses(t, command, "--data-dir", made, "--start-revision=3"), "does not exceed")
		says(t, command, "--data-dir", made, "--start-revision=4", "--mark-compacted")
		hasK(t, made, 4, "late")
	}
	mentions(t, refuses(t, "recover --start-revision=4 --data-dir", dir), "does not exceed")
	hasK(t, dir, seen, "10")
}

func TestStartRevision_RefusesBadInput(t *testing.T) {
	for _, flags := range []string{"", "0", "-5", "1e15", "9007199254740992", "AUTO",
		"auto --bump-revision=5 --mark-compacted", "auto --keep-revisions"} {
		_, err := run(strings.Fields("snapshot restore x --start-revision=" + flags)...)
		if exitCode(err) != exitBadArgs || !strings.Contains(err.Error(), "--start-revision") {
			t.Errorf("%q: the error is %v", flags, err)
		}
	}
}

func TestStartRevision_Auto(t *testing.T) {
	year := func(y int) time.Time { return time.Date(y, 1, 1, 0, 0, 0, 0, time.UTC) }
	const oneYear, unixClock = 3_153_600_000_000, 1_798_761_600_000_000 // both at the start of 2027
	for name, c := range map[string]struct {
		now         time.Time
		known, want int64 // want is 0 for a refusal
	}{
		"the clock":                       {year(2027), 5, oneYear},
		"the last year with 14 digits":    {year(2057), 5, 97_830_720_000_000},
		"a restore just before":           {year(2027), oneYear, oneYear + core.RevisionMargin},
		"an unset clock":                  {year(1970), 5, 5 + core.RevisionMargin},
		"a clock that gives 15 digits":    {year(2058), 5, 0},
		"restored by the Unix time":       {year(2027), unixClock - 5*core.RevisionMargin, unixClock},
		"a clock that gives more than 53": {year(2300), unixClock, 0},
	} {
		r := &revisionFlags{startFlag: "auto"}
		_, err := r.choose(c.now, c.known)
		if (err != nil) != (c.want == 0) || err == nil && r.start != c.want {
			t.Errorf("%s: revision %d and error %v, want %d", name, r.start, err, c.want)
		}
		asInLua := fmt.Sprintf("%.14g", float64(r.start+1))
		if err == nil && c.known < luaRevisionLimit && asInLua != fmt.Sprint(r.start+1) {
			t.Errorf("%s: Lua prints revision %d as %s", name, r.start+1, asInLua)
		}
	}
}

// The cluster skips revisions twice, and its WAL and its backup series have both gaps.
func TestGap_PointInTimeRecoveryCrossesIt(t *testing.T) {
	suite.Long(t, suite.RealTime)
	bucket, dir := t.TempDir(), t.TempDir()
	config := configFor(dir)
	write := func(value string) (revision int64) {
		during(t, startedWith(t, config), func(ctx context.Context, c *clientv3.Client) error {
			put, err := c.Put(ctx, "k", value)
			if err == nil {
				revision = put.Header.Revision
			}
			if err == nil && config.BackupTo != "" {
				awaitUploaded(t, bucket, revision)
			}
			return err
		})
		return revision
	}
	write("old")
	says(t, "recover --data-dir", dir)
	recovered := write("recovered")
	config.ForceNewCluster = true
	config.BackupTo = urlOf(bucket)
	forced := write("forced")
	mentions(t, says(t, "wal dump --data-dir", dir), fmt.Sprint("skip to revision ", forced-1))
	says(t, "backup verify", urlOf(bucket))
	for revision, value := range map[int64]string{2: "old", recovered - 1: "old",
		recovered: "recovered", forced: "forced"} {
		made := vacant(t)
		says(t, "restore --from", dir, "--data-dir", made, fmt.Sprint("--to-revision=", revision))
		hasK(t, made, revision, value)
	}
	mentions(t, refuses(t, "restore --to-revision=3 --from", dir, "--data-dir", vacant(t)),
		fmt.Sprint("Use --to-revision ", recovered-1))
	made := vacant(t)
	says(t, "restore --from", urlOf(bucket), "--data-dir", made)
	hasK(t, made, forced, "forced")
}

// The forced start skips to revisions ahead of the clock, and takes no snapshot.
func TestGap_ExceedsOneThatIsOnlyInTheWAL(t *testing.T) {
	suite.Long(t, suite.RealTime)
	write := func(dir string, force bool) (revision int64) {
		config := configFor(dir)
		config.ForceNewCluster = force
		during(t, startedWith(t, config), func(ctx context.Context, c *clientv3.Client) error {
			put, err := c.Put(ctx, "k", "v")
			if err == nil {
				revision = put.Header.Revision
			}
			return err
		})
		return revision
	}
	dir, restored := t.TempDir(), vacant(t)
	write(dir, false)
	says(t, fmt.Sprint("recover --start-revision=", int64(luaRevisionLimit-1e11), " --data-dir"), dir)
	point := write(dir, false)
	write(dir, true)
	write(dir, false)
	seen := write(dir, true)
	says(t, "restore --from", dir, "--data-dir", restored, fmt.Sprint("--to-revision=", point))
	if first := write(restored, false); first <= seen {
		t.Errorf("the new cluster writes revision %d, and clients have seen %d", first, seen)
	}
}

func TestGap_IsFoundInASetAsideWALDir(t *testing.T) {
	suite.Long(t, suite.RealTime)
	config := configFor(t.TempDir())
	config.WALDir = t.TempDir()
	var seen int64
	for _, config.ForceNewCluster = range []bool{false, true} {
		during(t, startedWith(t, config), func(ctx context.Context, c *clientv3.Client) error {
			put, err := c.Put(ctx, "k", "v")
			if err == nil {
				seen = put.Header.Revision
			}
			return err
		})
	}
	says(t, "set-aside --data-dir", config.DataDir, "--wal-dir", config.WALDir)
	if known := storedRevision(config.DataDir); known < seen-1 {
		t.Errorf("the tool knows revision %d, and clients have seen %d", known, seen)
	}
}
