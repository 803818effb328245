package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"
	_ "time/tzdata" // the container image has no zone files

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/netio/atrest"
	"github.com/detcd/detcd/netio/bucket"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/archive"
	"github.com/detcd/detcd/node/datadir"
)

// restoreCommand makes a data directory as of an earlier point in time.
func restoreCommand(out io.Writer) *cobra.Command {
	var how atrest.WindingBack
	var at string
	var markCompacted bool
	var shipped bucketRestore
	onlyWithURL := shipped.flags()
	c := &cobra.Command{
		Use:   "restore --from DIR|URL --data-dir NEW [--to-revision N | --to-time T]",
		Short: "Make a data directory that holds what a cluster held at an earlier time",
		Long: `Make a data directory that holds what a cluster held at an earlier time, also where a compaction came later.

--from DIR needs --to-revision or --to-time. DIR is the data directory of any member, or a copy of it.
It stays as it is, and its member may run. How far back it goes is up to the
member's flag --retain-log. Without that flag there is only what a restart needs, and no time. Where a log is damaged, all before the damage can be had.

A member that lags may not have come to that time yet. So take the directory with the latest entries: with --compare-with DIR, once for each other
directory, the command refuses if another one has later entries.

The new directory is the start of a new cluster with one member. Start it with the flags that the old member had, but for --data-dir. Then add
other members to it.

--from URL reads the backups in a bucket: the URL is the members' --backup-to. Without a moment it
restores the newest. Where the bucket has several histories, --history must name one. A cluster of
several members needs the command once for each, with the same --initial-cluster and
--initial-cluster-token, and the member's own --name and --initial-advertise-peer-urls. The first
run prints the flags with which the others get the same state.

Clients that go on from before have seen later revisions. With --bump-revision N --mark-compacted the new cluster begins N revisions later,
and watches from before are told to start over.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if backups, found := backupsAt(how.From); found {
				to, err := shipped.take(c.Flags(), how, at, c.ErrOrStderr())
				if err = cmp.Or(err, checkBump(how.RevisionBump, markCompacted)); err != nil {
					return err
				}
				return shipped.run(backups, to, out, c.ErrOrStderr())
			}
			if err := refuseWithDir(onlyWithURL); err != nil {
				return err
			}
			if (at == "") == (how.To.Revision == 0) {
				return errors.New("give either --to-revision or --to-time")
			}
			if err := checkBump(how.RevisionBump, markCompacted); err != nil {
				return err
			}
			var err error
			if at != "" {
				if how.To.Time, err = parseTime(at, c.ErrOrStderr()); err != nil {
					return err
				}
			}
			done, err := atrest.WindBack(how)
			if err != nil {
				return err
			}
			tellCompared(out, done.Compared, done.Uncompared())
			tellDropped(out, &done.Dropped)
			fmt.Fprintf(out, "%s is the start of cluster %x. Member %x is its only voter.\n", how.DataDir, done.Cluster, uint64(done.Member))
			fmt.Fprintf(out, "It ends at revision %d, with entry %d of term %d of cluster %x.\n", done.Revision, done.Index, done.Term, done.Before)
			if how.RevisionBump > 0 {
				tellBumped(out, done.Revision+int64(how.RevisionBump))
			}
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&how.From, "from", "",
		"data directory of a member, a copy of one, a bucket's URL, or a directory of backups")
	f.AddFlagSet(onlyWithURL)
	f.StringVar(&how.FromWALDir, "from-wal-dir", "", "the directory of that member's write-ahead log, if it is apart and was moved")
	f.StringVar(&how.DataDir, "data-dir", "", "the data directory to make")
	compareFlag(f, &how.Others)
	dropFlag(f, &how.DropLost)
	f.Int64Var(&how.To.Revision, "to-revision", 0, "the `revision` to go back to")
	f.StringVar(&at, "to-time", "", "the `time` to go back to: "+parse.TimeForms)
	f.StringSliceVar(&how.PeerURLs, "initial-advertise-peer-urls", nil, "where other members will reach the new one, if that is elsewhere")
	bumpFlags(f, &how.RevisionBump, &markCompacted, "that point in time")
	_, _ = c.MarkFlagRequired("from"), c.MarkFlagRequired("data-dir") // there are such flags
	return c
}

// refuseWithDir refuses each of the flags for a bucket that is given.
func refuseWithDir(onlyWithURL *pflag.FlagSet) (err error) {
	onlyWithURL.VisitAll(func(f *pflag.Flag) {
		if f.Changed {
			err = fmt.Errorf("--%s is for a bucket, and --from is no s3:// or file:// URL", f.Name)
		}
	})
	return err
}

func tellBumped(out io.Writer, revision int64) {
	fmt.Fprintf(out, "The new cluster begins at revision %d. All before that is compacted.\n", revision)
}

// parseTime reads --to-time, and tells the operator how it was understood.
func parseTime(text string, stderr io.Writer) (time.Time, error) {
	t, err := parse.Time(text, time.Now())
	if err != nil {
		return t, fmt.Errorf("--to-time %q: %w", text, err)
	}
	fmt.Fprintf(stderr, "--to-time %q is %s.\n", text, t.UTC().Format(time.RFC3339Nano))
	return t, nil
}

// backupsAt returns what bucket.Open takes for --from, if that is a URL or a directory of backups.
// A member's data comes first, where a directory has both.
func backupsAt(from string) (location string, found bool) {
	if bucket.IsURL(from) {
		return from, true
	}
	dir, err := filepath.Abs(from)
	_, hasWAL := datadir.FindLog(disk.System, from)
	if err != nil || from == "" || hasWAL || !datadir.Vacant(disk.System, from) {
		return "", false
	}
	b, err := bucket.Open(dir, bucket.Options{})
	if err != nil {
		return "", false
	}
	defer b.Close() // it is only read
	err = b.List("", "", func(name string, _ int64) bool {
		_, found = archive.Parse(name)
		return !found
	})
	return dir, found && err == nil
}
