package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	_ "time/tzdata" // the container image has no zone files

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/cmd/internal/backups"
	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/node/offline"
)

// restoreCommand performs a point-in-time recovery into a new data directory.
func restoreCommand(p *printer) *cobra.Command {
	var opts offlinedir.PointInTimeOptions
	var toTime string
	var revisions revisionFlags
	fromBucket := bucketRestore{revisions: &revisions}
	bucketFlags := fromBucket.flags()
	c := &cobra.Command{
		Use:   "restore --from DIR|URL --data-dir NEW [--to-revision N | --to-time T]",
		Short: "Restore a point in time from a continuous backup or a member's WAL",
		Long: `Restore a point in time into the data directory of a new cluster. Later compactions do not matter.

--from URL reads a continuous backup. URL is the members' --backup-to. The default target is the
latest state. If the bucket has several series, select one with --series. Run the command once
per member, with the same --initial-cluster and --initial-cluster-token, and the member's own
--name and --initial-advertise-peer-urls. The first run prints the flags that give the other
members the same state. The server's --recover does all of this: see docs/disaster-recovery.md.

--from DIR replays a member's WAL, and requires --to-revision or --to-time. DIR is not modified,
and its member may be running. The member's --retain-log sets how far back you can go. Without it,
only recent revisions are available, and --to-time is not. A corrupt WAL can be restored up to the
corruption. Use the most recent member: --compare-with fails if another directory has later
entries. The result is a single-member cluster. Start it with the old member's flags and the new
--data-dir, then add the other members. See docs/undo.md.

` + revisionHelp + `
Output formats: simple, json.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if location, found := backups.Location(opts.From); found {
				target, err := fromBucket.parseFlags(c.Flags(), opts, toTime, c.ErrOrStderr())
				if err = cmp.Or(err, revisions.check(c.ErrOrStderr(), c.Flags())); err != nil {
					return err
				}
				return fromBucket.run(location, target, p, c.ErrOrStderr())
			}
			if err := rejectBucketFlags(bucketFlags); err != nil {
				return err
			}
			if (toTime == "") == (opts.To.Revision == 0) {
				return errors.New("specify either --to-revision or --to-time")
			}
			if err := revisions.check(c.ErrOrStderr(), c.Flags()); err != nil {
				return err
			}
			var err error
			opts.Revisions, err = revisions.choose(time.Now(), 0, opts.From, opts.DataDir)
			if err != nil {
				return err
			}
			if toTime != "" {
				opts.To.Time, err = parseTime(toTime, c.ErrOrStderr())
				if err != nil {
					return err
				}
			}
			result, err := offlinedir.RecoverToPoint(opts)
			if err != nil {
				return err
			}
			notes := p.out
			if p.format == "json" {
				notes = c.ErrOrStderr()
			}
			printCompared(notes, result.Compared, result.Uncompared())
			printDropped(notes, &result.Dropped)
			out := &strings.Builder{}
			fmt.Fprintf(out, "%s now holds the new cluster %x. Member %x is its only voter.\n",
				opts.DataDir, result.Cluster, uint64(result.Member))
			fmt.Fprintf(out, "It ends at revision %d, with entry %d of term %d of cluster %x.\n", result.Revision, result.Index, result.Term, result.Before)
			revisions.start = max(revisions.start, result.CompactedAt)
			revisions.printFirst(out, result.Revision, result.GapDue)
			if result.CompactedAt != 0 {
				fmt.Fprintf(c.ErrOrStderr(), "Warning: %s.\n", offline.HeldFormatWarning)
			}
			return p.printRestored(out.String(), restoreResult{
				DataDir: opts.DataDir, Cluster: fmt.Sprintf("%x", result.Cluster),
				Member: fmt.Sprintf("%x", uint64(result.Member)),
				Entry:  result.Index, Revision: result.Revision,
				StartRevision: revisions.first(result.Revision),
			})
		},
	}
	f := c.Flags()
	f.StringVar(&opts.From, "from", "",
		"backup URL, backup directory, or a member's data directory")
	f.AddFlagSet(bucketFlags)
	f.StringVar(&opts.FromWALDir, "from-wal-dir", "",
		"the source member's separate WAL directory, if it was moved")
	f.StringVar(&opts.DataDir, "data-dir", "", "data directory to create")
	addCompareFlag(f, &opts.Others)
	addDropFlag(f, &opts.DropLost)
	f.Int64Var(&opts.To.Revision, "to-revision", 0, "target `revision`")
	f.StringVar(&toTime, "to-time", "", "target `time`: "+parse.TimeForms)
	f.StringSliceVar(&opts.PeerURLs, "initial-advertise-peer-urls", nil,
		"the new member's peer URLs (default: unchanged; with a URL, http://localhost:2380)")
	revisions.add(f, "the restored data")
	_, _ = c.MarkFlagRequired("from"), c.MarkFlagRequired("data-dir") // the flags exist
	return c
}

// restoreResult is the JSON output of restore. IDs are hexadecimal, as commands take them.
type restoreResult struct {
	DataDir string `json:"dataDir"`
	Cluster string `json:"cluster"`
	Member  string `json:"member"`
	// Entry and Revision are the restored point. StartRevision is the new cluster's first, unless
	// the cluster chooses that.
	Entry         uint64 `json:"entry"`
	Revision      int64  `json:"revision"`
	StartRevision int64  `json:"startRevision,omitempty"`
	// Series and SameStateFlags are set only for a bucket.
	Series         string   `json:"series,omitempty"`
	SameStateFlags []string `json:"sameStateFlags,omitempty"`
	// Warnings doubt that this is the data, or the first revision, that the operator wants.
	Warnings []string `json:"warnings,omitempty"`
}

// printRestored prints text for every format but JSON. The data directory exists by now, so an
// unsupported format must not fail the command.
func (p *printer) printRestored(text string, result restoreResult) error {
	if p.format == "json" {
		return p.print(show.Custom(text, result))
	}
	_, err := io.WriteString(p.out, text)
	return err
}

// rejectBucketFlags returns an error if any of the flags is set.
func rejectBucketFlags(bucketFlags *pflag.FlagSet) (err error) {
	bucketFlags.VisitAll(func(f *pflag.Flag) {
		if f.Changed {
			err = fmt.Errorf("--%s is for a bucket, but --from is not an s3:// or file:// URL",
				f.Name)
		}
	})
	return err
}

// parseTime parses --to-time, and prints the result for the operator.
func parseTime(text string, stderr io.Writer) (time.Time, error) {
	t, err := parse.Time(text, time.Now())
	if err != nil {
		return t, fmt.Errorf("--to-time %q: %w", text, err)
	}
	fmt.Fprintf(stderr, "Restoring to %s.\n", t.UTC().Format(time.RFC3339Nano))
	return t, nil
}
