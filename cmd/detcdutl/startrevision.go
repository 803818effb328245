package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

const (
	// usualBump exceeds the number of writes that a backup may lack.
	usualBump = 1_000_000_000
	// revisionLimit is where JavaScript, jq and Prometheus begin to round integers.
	revisionLimit = 1 << 53
	// luaRevisionLimit is where Lua clients, such as APISIX, begin to round: they print 14 digits.
	luaRevisionLimit = 100_000_000_000_000
	// revisionPeriod is the time for which the clock allows one write. No cluster sustains that
	// rate, and counted from revisionEpoch, revisions stay below luaRevisionLimit until 2057.
	revisionPeriod = 10 * time.Microsecond
)

var revisionEpoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// revisionHelp ends the help of the commands with revisionFlags.
const revisionHelp = `Clients may have seen later revisions. With --start-revision auto, the new cluster begins above them
and its history is compacted, so that watchers reload. Always use it for Kubernetes.`

// revisionFlags choose the first revision of a new cluster.
type revisionFlags struct {
	startFlag     string
	markCompacted bool
	// bump and start are RevisionBump and StartRevision of offline.NewCluster.
	bump  uint64
	start int64
}

// add adds the flags. subject names the data, for their help.
func (r *revisionFlags) add(f *pflag.FlagSet, subject string) {
	f.StringVar(&r.startFlag, "start-revision", "", "begin at this `revision`, and compact. auto "+
		"chooses one above all that clients may have seen, and prints it for the other members")
	f.Uint64Var(&r.bump, "bump-revision", 0, "increase the revision of "+subject+" by this "+
		"amount, as etcdutl does; requires --mark-compacted. Prefer --start-revision")
	f.BoolVar(&r.markCompacted, "mark-compacted", false,
		"compact at the bumped revision, so that watchers reload; requires --bump-revision")
}

// check validates the flags, and warns of a small bump.
func (r *revisionFlags) check(stderr io.Writer, f *pflag.FlagSet) (err error) {
	badArgs := func(text string) error { return exitCodeError{exitBadArgs, errors.New(text)} }
	hasStart := f.Changed("start-revision")
	switch {
	case hasStart && r.bump > 0:
		return badArgs("specify only one of --start-revision and --bump-revision")
	case r.isAuto():
	case hasStart:
		r.start, err = strconv.ParseInt(r.startFlag, 10, 64)
		if err != nil || r.start < 1 || r.start >= revisionLimit {
			return badArgs("--start-revision must be auto, or a revision below 2^53, such as " +
				"the one that the first member's restore has printed")
		}
	case r.markCompacted != (r.bump > 0):
		return badArgs("--mark-compacted required if --revision-bump > 0")
	case r.bump > 1<<60: // revisions are signed: a larger bump could overflow, or be ignored
		return badArgs("--bump-revision is too large: use --start-revision auto")
	case r.bump > 0 && r.bump < usualBump:
		fmt.Fprintf(stderr, "Warning: revisions are reused if more than %d writes were lost. Use "+
			"--start-revision auto. Do not derive a bump from raftIndex: one Raft entry of detcd "+
			"holds many writes.\n", r.bump)
	}
	return nil
}

func (r *revisionFlags) isAuto() bool { return r.startFlag == "auto" }

// choose resolves auto. known is the highest revision of the backups, and dirs are data directories
// that may have had a later one.
//
// The clock overtakes the revisions of an earlier restore, also of one that has left no trace in
// the backups or on this machine.
func (r *revisionFlags) choose(now time.Time, known int64, dirs ...string) error {
	if !r.isAuto() {
		return nil
	}
	for _, dir := range dirs {
		known = max(known, storedRevision(dir))
	}
	r.bump = usualBump
	clock, limit := int64(now.Sub(revisionEpoch)/revisionPeriod), int64(luaRevisionLimit)
	if known >= luaRevisionLimit { // a restore has used the Unix time, and a later one may have too
		clock = now.UnixMicro()
		limit = revisionLimit
	}
	r.start = max(known+usualBump, clock)
	if r.start >= limit {
		return fmt.Errorf("--start-revision auto would choose %d, which clients may round: the "+
			"data has revision %d, and this machine's clock shows %s. Correct the clock, or give "+
			"the start revision as a number", r.start, known, now.UTC().Format(time.RFC3339))
	}
	return nil
}

// skips reports whether the new cluster skips revisions.
func (r *revisionFlags) skips() bool { return r.bump > 0 || r.start > 0 }

// first returns the first revision of a cluster whose data ends at a revision.
func (r *revisionFlags) first(restored int64) int64 { return max(r.start, restored+int64(r.bump)) }

// sameState returns the flags that give another member the same first revision, after a space.
func (r *revisionFlags) sameState() string {
	switch {
	case r.start > 0:
		return fmt.Sprint(" --start-revision ", r.start)
	case r.bump > 0:
		return fmt.Sprintf(" --bump-revision %d --mark-compacted", r.bump)
	}
	return ""
}

// printFirst reports a first revision that differs from the restored one.
func (r *revisionFlags) printFirst(out io.Writer, restored int64) {
	if r.skips() {
		fmt.Fprintf(out, "The new cluster begins at revision %d. Earlier revisions are compacted.\n",
			r.first(restored))
	}
}

// storedRevision returns the highest revision of the Raft snapshots in a data directory, and in
// those that were set aside there. A restore that followed another within 10,000 s is ahead of
// the clock, and its first snapshot shows that. Unreadable data is ignored: it is being replaced.
func storedRevision(dataDir string) (highest int64) {
	dirs := []string{dataDir}
	entries, _ := os.ReadDir(dataDir)
	for _, e := range entries {
		if aside, _ := filepath.Match("set-aside-*", e.Name()); aside {
			dirs = append(dirs, filepath.Join(dataDir, e.Name()))
		}
	}
	for _, dir := range dirs {
		_, snapshots := disk.PeekWithoutLog(dir)
		all, _ := snapshot.List(snapshots)
		for _, s := range all {
			in, err := snapshot.Open(snapshots, s.Index, s.Term)
			if err != nil {
				continue
			}
			revision, _ := statemachine.SnapshotRevision(in, format.Newest)
			_ = in.Close() // it was only read
			highest = max(highest, revision)
		}
	}
	return highest
}

// fileRevision returns the revision of a snapshot file, or 0 if its restore will fail.
func fileRevision(path string) (revision int64) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return 0
	}
	f, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer f.Close()
	_ = (&offline.Backup{In: f, Size: info.Size()}).Read(func(db *etcddb.File) error {
		state, err := db.Metadata()
		if err == nil {
			revision = state.Revision
		}
		return err
	})
	return revision
}
