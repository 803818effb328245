package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/spf13/pflag"

	"github.com/detcd/detcd/netio/atrest"
	"github.com/detcd/detcd/node/archive"
	"github.com/detcd/detcd/node/offline"
)

// bucketRestore is what only a restore from a bucket is told.
type bucketRestore struct {
	source
	founding atrest.Restoration
	entry    uint64
}

// flags are those that are refused with a data directory.
func (r *bucketRestore) flags() *pflag.FlagSet {
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	r.readingFlags(f)
	f.Uint64Var(&r.entry, "to-entry", 0, "target Raft `index`")
	f.StringVar(&r.founding.Name, "name", "default", "this member's name")
	f.StringVar(&r.founding.InitialCluster, "initial-cluster", "",
		"all members of the new cluster, as NAME=URL,... (default: this one alone)")
	f.StringVar(&r.founding.InitialClusterToken, "initial-cluster-token", "etcd-cluster",
		"unique token for the new cluster")
	f.StringVar(&r.founding.WALDir, "wal-dir", "",
		"separate WAL directory to create")
	f.VisitAll(func(flag *pflag.Flag) { flag.Usage = "with a URL: " + flag.Usage })
	return f
}

// take reads the flags that go with both kinds of --from, and returns the moment; zero: the newest.
func (r *bucketRestore) take(f *pflag.FlagSet, how atrest.WindingBack,
	toTime string, stderr io.Writer) (at offline.Moment, err error) {
	if other := given(f, "from-wal-dir", "compare-with", "drop-lost-keys"); len(other) > 0 {
		return at, fmt.Errorf("--%s is for a data directory, and --from is a URL", other[0])
	}
	at = offline.Moment{Revision: how.To.Revision, Index: r.entry}
	if f.Changed("to-time") {
		if at.Time, err = parseTime(toTime, stderr); err != nil {
			return at, err
		}
	}
	switch to := given(f, "to-revision", "to-time", "to-entry"); {
	case len(to) > 1:
		return at, errors.New("specify only one of --to-revision, --to-time and --to-entry")
	case len(to) == 1 && at.Revision <= 0 && at.Index == 0 && at.Time.IsZero():
		return at, fmt.Errorf("--%s is not a valid target: omit it to restore the latest state",
			to[0])
	}
	founding := &r.founding
	founding.DataDir, founding.RevisionBump = how.DataDir, how.RevisionBump
	peerURLs := cmp.Or(strings.Join(how.PeerURLs, ","), "http://localhost:2380")
	if founding.InitialCluster == "" {
		member := founding.Name + "="
		founding.InitialCluster = member + strings.ReplaceAll(peerURLs, ",", ","+member)
	}
	founding.AdvertisePeerURLs, err = parseURLs(peerURLs)
	return at, err
}

// given returns those of some flags that the command line has.
func given(f *pflag.FlagSet, names ...string) (found []string) {
	for _, name := range names {
		if f.Changed(name) {
			found = append(found, name)
		}
	}
	return found
}

// run makes the data directory of one member, and says how the others get the same state.
func (r *bucketRestore) run(url string, at offline.Moment, out, stderr io.Writer) error {
	from := cmp.Or(at.Index, math.MaxUint64)
	if at.Revision != 0 || !at.Time.IsZero() {
		from = oldestBase // only the whole log shows whether a leader's clock or revision went back
	}
	return r.with(url, from, stderr, func(b openBucket, all []*archive.Catalog) error {
		if len(all) == 0 {
			return errNoBackups(b)
		}
		if len(all) > 1 {
			return fmt.Errorf("%s has %d histories: choose one. The last may belong to a cluster "+
				"that was wiped and started empty.%s", b, len(all), choices(all))
		}
		history := all[0]
		if at == (offline.Moment{}) {
			at.Index = newest(history).Index
		}
		if at.Time.IsZero() {
			fmt.Fprintf(b.stderr, "To restore other members in parallel, use: %s\n",
				r.sameState(history, at.Revision, at.Index))
		}
		err := r.restore(b, history, at, out)
		if !errors.As(err, new(*offline.UnreachableError)) && !errors.As(err, new(*offline.ObjectError)) {
			return err
		}
		whole, listErr := archive.ListFrom(b, history.History, oldestBase)
		if listErr != nil || len(whole.Bases) <= len(history.Bases) {
			return errors.Join(err, listErr)
		}
		fmt.Fprintln(b.stderr, "An object is corrupt or missing. Retrying with older full backups.")
		return r.restore(b, whole, at, out)
	})
}

// oldestBase makes archive.ListFrom start with the oldest full backup.
const oldestBase = 1

func (r *bucketRestore) restore(b openBucket, history *archive.Catalog, at offline.Moment,
	out io.Writer) error {
	shipped, stop := watched(b, history)
	done, left, err := atrest.RestoreShipped(r.founding, shipped, at)
	stop()
	if err != nil {
		return err
	}
	warnIfFrozen(b.stderr, done)
	if at.Revision != 0 && left.Index < history.End().Index {
		fmt.Fprintf(b.stderr, "Note: changes to users, roles, authentication and leases have no "+
			"revision. Any made after the write of revision %d are not restored.\n", at.Revision)
	}
	fmt.Fprintf(out, "%s holds member %x of cluster %x.\nIt has history %s up to %v.\n",
		r.founding.DataDir, uint64(done.Member), done.Cluster, history.History, left)
	if r.founding.RevisionBump > 0 {
		tellBumped(out, done.Revision)
	}
	_, err = fmt.Fprintf(out, "Other members get the same state with: %s\n",
		r.sameState(history, at.Revision, left.Index))
	return err
}

// sameState returns the flags that pin the restored state, even if the bucket still grows.
func (r *bucketRestore) sameState(c *archive.Catalog, revision int64, entry uint64) string {
	flags := fmt.Sprint("--to-entry ", entry)
	if revision != 0 { // that may be within an entry
		flags = fmt.Sprint("--to-revision ", revision)
	}
	if bump := r.founding.RevisionBump; bump > 0 {
		flags += fmt.Sprintf(" --bump-revision %d --mark-compacted", bump)
	}
	return "--history " + c.History + " " + flags
}
