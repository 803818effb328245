package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/detcd/detcd/cmd/internal/backups"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/offline"
)

// bucketRestore holds the flags of a restore from a bucket.
type bucketRestore struct {
	backups.Source
	restoration offlinedir.RestoreOptions
	revisions   *revisionFlags
	toIndex     uint64
	// related is set once a series is chosen.
	related *lineage
}

// flags returns the flags that are invalid with a data directory.
func (r *bucketRestore) flags() *pflag.FlagSet {
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	r.AddReadFlags(f)
	f.Uint64Var(&r.toIndex, "to-entry", 0, "target Raft `index`")
	f.StringVar(&r.restoration.Name, "name", "default", "this member's name")
	f.StringVar(&r.restoration.InitialCluster, "initial-cluster", "",
		"all members of the new cluster, as NAME=URL,... (default: this one alone)")
	f.StringVar(&r.restoration.InitialClusterToken, "initial-cluster-token", "etcd-cluster",
		"unique token for the new cluster")
	f.StringVar(&r.restoration.WALDir, "wal-dir", "",
		"separate WAL directory to create")
	f.VisitAll(func(flag *pflag.Flag) { flag.Usage = "with a URL: " + flag.Usage })
	return f
}

// parseFlags reads the flags that both kinds of --from share. It returns the target, which is zero
// for the latest state.
func (r *bucketRestore) parseFlags(f *pflag.FlagSet, opts offlinedir.PointInTimeOptions,
	toTime string, stderr io.Writer) (target offline.RecoveryTarget, err error) {
	if dirFlags := changedFlags(f, "from-wal-dir", "compare-with", "drop-lost-keys"); len(dirFlags) > 0 {
		return target, fmt.Errorf("--%s is for a data directory, and --from is a URL", dirFlags[0])
	}
	target = offline.RecoveryTarget{Revision: opts.To.Revision, Index: r.toIndex}
	if f.Changed("to-time") {
		target.Time, err = parseTime(toTime, stderr)
		if err != nil {
			return target, err
		}
	}
	switch targetFlags := changedFlags(f, "to-revision", "to-time", "to-entry"); {
	case len(targetFlags) > 1:
		return target, errors.New("specify only one of --to-revision, --to-time and --to-entry")
	case len(targetFlags) == 1 && target.Revision <= 0 && target.Index == 0 && target.Time.IsZero():
		return target, fmt.Errorf("--%s is not a valid target: omit it to restore the latest state",
			targetFlags[0])
	}
	restoration := &r.restoration
	restoration.DataDir = opts.DataDir
	peerURLs := cmp.Or(strings.Join(opts.PeerURLs, ","), "http://localhost:2380")
	if restoration.InitialCluster == "" {
		member := restoration.Name + "="
		restoration.InitialCluster = member + strings.ReplaceAll(peerURLs, ",", ","+member)
	}
	restoration.AdvertisePeerURLs, err = parseURLs(peerURLs)
	return target, err
}

// changedFlags returns the names that are set on the command line.
func changedFlags(f *pflag.FlagSet, names ...string) (found []string) {
	for _, name := range names {
		if f.Changed(name) {
			found = append(found, name)
		}
	}
	return found
}

// run creates one member's data directory, and prints the flags that give the others the same
// state.
func (r *bucketRestore) run(
	url string, target offline.RecoveryTarget, p *printer, stderr io.Writer,
) error {
	return r.WithSeries(url, target, stderr, func(b backups.Bucket, series *archive.Catalog) error {
		r.related = newLineage(backups.RelatedSeries(b, series))
		// The download may be long, so this comes first, with a bump's likely start revision.
		start := r.revisions.start
		if r.revisions.bump > 0 {
			start = backups.NewestPoint(series).Revision + int64(r.revisions.bump)
		}
		printWarnings(b.Stderr, r.seriesWarnings(series, start))
		known := backups.HighestRevision(r.related.all)
		revisions, err := r.revisions.choose(time.Now(), known, r.restoration.DataDir)
		if err != nil {
			return err
		}
		r.restoration.Revisions = revisions
		target = b.Resolve(series, target)
		if target.Index != 0 || target.Revision != 0 {
			fmt.Fprintf(b.Stderr, "To restore other members in parallel, use: %s\n",
				r.sameStateFlags(series, target.Revision, target.Index))
		}
		return b.Restore(series, func(series *archive.Catalog) error {
			return r.restore(b, series, target, p)
		})
	})
}

func (r *bucketRestore) restore(b backups.Bucket, series *archive.Catalog,
	target offline.RecoveryTarget, p *printer) error {
	uploaded, stop := backups.WithProgress(b, series)
	result, reached, err := offlinedir.RestoreContinuous(r.restoration, uploaded, target)
	stop()
	if err != nil {
		return err
	}
	warnIfFrozen(b.Stderr, result)
	if target.Revision != 0 && reached.Index < series.End().Index {
		fmt.Fprintf(b.Stderr, "Note: changes to users, roles, authentication and leases have no "+
			"revision. Any made after the write of revision %d are not restored.\n", target.Revision)
	}
	out := &strings.Builder{}
	fmt.Fprintf(out, "%s holds member %x of cluster %x.\nIt has series %s up to %v.\n",
		r.restoration.DataDir, uint64(result.Member), result.Cluster, series.History, reached)
	r.revisions.printFirst(out, reached.Revision, r.revisions.first(reached.Revision) == 0)
	var start int64
	if r.revisions.skips() {
		start = result.Revision
	}
	warnings := r.seriesWarnings(series, start)
	known := backups.HighestRevision(r.related.all)
	if running := r.related.begunAt(r.revisions.start, series.History); running != "" {
		warnings = append(warnings, fmt.Sprintf("the cluster of series %s has already begun at "+
			"this revision. That is expected if this member belongs to it. Restore another "+
			"cluster without --start-revision, or it reuses revisions.", running))
	} else if r.revisions.skips() && result.Revision < known {
		advice := "Watchers would silently miss events. Restore again without a start " +
			"revision or bump."
		if running := r.related.begunAt(result.Revision, series.History); running != "" {
			advice = fmt.Sprintf("That is expected if this member belongs to the running cluster "+
				"of series %s: then just start it. In another cluster: %s", running, advice)
		}
		warnings = append(warnings, fmt.Sprintf("revisions go backwards: the bucket has revision "+
			"%d, and the new cluster begins at %d. %s", known, result.Revision, advice))
	}
	defer printWarnings(b.Stderr, warnings) // last, where they are seen
	flags := r.sameStateFlags(series, target.Revision, reached.Index)
	fmt.Fprintf(out, "Other members get the same state with: %s\n", flags)
	return p.printRestored(out.String(), restoreResult{
		DataDir: r.restoration.DataDir, Cluster: fmt.Sprintf("%x", result.Cluster),
		Member: fmt.Sprintf("%x", uint64(result.Member)),
		Entry:  reached.Index, Revision: reached.Revision,
		StartRevision: r.revisions.first(reached.Revision),
		Series:        series.History, SameStateFlags: strings.Fields(flags), Warnings: warnings,
	})
}

// seriesWarnings returns the reasons to doubt the chosen series, and how to resolve them. start
// is the new cluster's first revision if it skips any, or 0.
func (r *bucketRestore) seriesWarnings(series *archive.Catalog, start int64) []string {
	running := r.related.begunAt(start, series.History)
	warnings := r.related.warnings(series.History, running)
	if len(warnings) > 0 {
		warnings = append(warnings, "check the series. "+backups.WhichSeries)
	}
	if r.Branch != "" {
		warnings = append(warnings, fmt.Sprintf("series %s has had two writers: check that your "+
			"members' hosts uploaded branch %s.", series.History, r.Branch))
	}
	return warnings
}

func printWarnings(stderr io.Writer, warnings []string) {
	for _, warning := range warnings {
		fmt.Fprintf(stderr, "WARNING: %s\n", warning)
	}
}

// sameStateFlags returns the flags that pin the restored state, even if the bucket still grows.
func (r *bucketRestore) sameStateFlags(c *archive.Catalog, revision int64, index uint64) string {
	flags := fmt.Sprint("--to-entry ", index)
	if revision != 0 { // the revision may be in the middle of an entry
		flags = fmt.Sprint("--to-revision ", revision)
	}
	flags += r.revisions.sameState()
	if r.Branch != "" {
		flags = "--branch " + r.Branch + " " + flags
	}
	return "--series " + c.History + " " + flags
}
