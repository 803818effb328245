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
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// revisionHelp ends the help of the commands with revisionFlags.
const revisionHelp = `Clients may have seen later revisions. So the new cluster skips
revisions when it starts, and watchers reload. For a migration, or for programs that store
revisions in 32 bits, give --keep-revisions.`

// revisionFlags choose the first revision of a new cluster.
type revisionFlags struct {
	startFlag     string
	markCompacted bool
	keep          bool
	// bump and start are RevisionBump and StartRevision of offline.Revisions.
	bump  uint64
	start int64
}

// add adds the flags. subject names the data, for their help.
func (r *revisionFlags) add(f *pflag.FlagSet, subject string) {
	f.BoolVar(&r.keep, "keep-revisions", false, "continue at the revision of "+subject+
		"; watchers miss events if the old cluster had later ones")
	f.StringVar(&r.startFlag, "start-revision", "", "begin at this `revision`, and compact. auto "+
		"chooses one above all that clients may have seen, and prints it for the other members")
	f.Uint64Var(&r.bump, "bump-revision", 0, "increase the revision of "+subject+" by this "+
		"amount, as etcdutl does; requires --mark-compacted")
	f.BoolVar(&r.markCompacted, "mark-compacted", false,
		"compact at the bumped revision, so that watchers reload; requires --bump-revision")
}

// check validates the flags, and warns of a small bump.
func (r *revisionFlags) check(stderr io.Writer, f *pflag.FlagSet) (err error) {
	badArgs := func(text string) error { return exitCodeError{exitBadArgs, errors.New(text)} }
	hasStart := f.Changed("start-revision")
	switch {
	case r.keep && (hasStart || r.bump > 0):
		return badArgs("--keep-revisions excludes --start-revision and --bump-revision")
	case hasStart && r.bump > 0:
		return badArgs("specify only one of --start-revision and --bump-revision")
	case r.isAuto():
	case hasStart:
		r.start, err = strconv.ParseInt(r.startFlag, 10, 64)
		if err != nil || r.start < 1 || r.start >= core.RevisionLimit {
			return badArgs("--start-revision must be auto, or a revision below 2^53, such as " +
				"the one that the first member's restore has printed")
		}
	case r.markCompacted != (r.bump > 0):
		return badArgs("--mark-compacted required if --revision-bump > 0")
	case r.bump > 1<<60: // revisions are signed: a larger bump could overflow, or be ignored
		return badArgs("--bump-revision is too large: omit it, and the cluster skips enough")
	case r.bump > 0 && r.bump < core.RevisionMargin:
		fmt.Fprintf(stderr, "Warning: revisions are reused if more than %d writes were lost. Omit "+
			"the bump, and the cluster skips enough. Do not derive a bump from raftIndex: one "+
			"Raft entry of detcd holds many writes.\n", r.bump)
	}
	return nil
}

func (r *revisionFlags) isAuto() bool { return r.startFlag == "auto" }

// choose resolves auto, and returns the options that the flags stand for. known is the highest
// revision of the backups, and dirs are data directories that may have had a later one.
func (r *revisionFlags) choose(
	now time.Time, known int64, dirs ...string,
) (offline.Revisions, error) {
	for _, dir := range dirs {
		known = max(known, storedRevision(dir))
	}
	if r.isAuto() {
		var exact bool
		r.bump = core.RevisionMargin
		r.start, exact = core.StartRevision(now, known)
		if !exact {
			return offline.Revisions{}, fmt.Errorf("--start-revision auto would choose %d, which "+
				"clients may round: the data has revision %d, and this machine's clock shows %s. "+
				"Correct the clock, or give the start revision as a number",
				r.start, known, now.UTC().Format(time.RFC3339))
		}
	}
	return offline.Revisions{KeepRevisions: r.keep, KnownRevision: known,
		RevisionBump: int64(r.bump), StartRevision: r.start, Now: now}, nil
}

// skips reports whether the flags make the tool skip revisions, instead of the new cluster.
func (r *revisionFlags) skips() bool { return r.bump > 0 || r.start > 0 }

// first returns the first revision of a cluster whose data ends at a revision, or 0 if the cluster
// chooses it.
func (r *revisionFlags) first(restored int64) int64 {
	if !r.keep && !r.skips() {
		return 0
	}
	return max(r.start, restored+int64(r.bump))
}

// sameState returns the flags that give another member the same first revision, after a space.
func (r *revisionFlags) sameState() string {
	switch {
	case r.keep:
		return " --keep-revisions"
	case r.start > 0:
		return fmt.Sprint(" --start-revision ", r.start)
	case r.bump > 0:
		return fmt.Sprintf(" --bump-revision %d --mark-compacted", r.bump)
	}
	return ""
}

// printFirst reports a first revision that differs from the restored one.
// gapDue is set if the cluster chooses it.
func (r *revisionFlags) printFirst(out io.Writer, restored int64, gapDue bool) {
	if gapDue {
		fmt.Fprintln(out,
			"The new cluster skips revisions when it starts, so that watchers reload.")
	} else if r.skips() {
		fmt.Fprintf(out, "The new cluster begins at revision %d. Earlier revisions are compacted.\n",
			r.first(restored))
	}
}

// storedRevision returns the highest revision of the Raft snapshots and gaps in a data directory,
// and in those that were set aside there. A cluster that has skipped revisions may be ahead of the
// clock, and one of those shows that. Unreadable data is ignored: it is being replaced.
func storedRevision(dataDir string) (highest int64) {
	dirs := []string{dataDir}
	entries, _ := os.ReadDir(dataDir)
	for _, e := range entries {
		if aside, _ := filepath.Match("set-aside-*", e.Name()); aside {
			dirs = append(dirs, filepath.Join(dataDir, e.Name()))
		}
	}
	for _, dir := range dirs {
		highest = max(highest, lastGapEnd(dir, ""))
		if walDir := datadir.WALDirOf(disk.System, dir); walDir != "" && dir != dataDir {
			highest = max(highest, lastGapEnd(dir, filepath.Join(walDir, filepath.Base(dir))))
		}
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

// lastGapEnd returns the highest revision to which an entry in a data directory's WAL skips, or 0.
// An empty walDir means the recorded one.
func lastGapEnd(dataDir, walDir string) (highest int64) {
	log, _, err := disk.Peek(dataDir, walDir)
	if err != nil {
		return 0
	}
	_ = wal.Dump(log, func(r wal.Record) error { // the entries before any damage still count
		if r.Entry.GetType() == raftpb.EntryNormal {
			if p, err := logentry.Decode(r.Entry.GetData(), format.Newest); err == nil {
				highest = max(highest, p.Gap.Next)
			}
		}
		return nil
	})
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
