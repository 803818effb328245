package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/internal/shellword"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/node/offline"
)

// recoverCommand creates a cluster from one member's data after quorum loss.
func recoverCommand(out io.Writer) *cobra.Command {
	var opts offlinedir.RecoverOptions
	var revisions revisionFlags
	c := &cobra.Command{
		Use:   "recover --data-dir DIR",
		Short: "Recover from quorum loss with one member's data directory",
		Long: `Recover from permanent quorum loss. The member becomes the only voter of a new cluster with a
new ID, and all entries in its WAL are committed. The old data is kept, so the disk needs space for
a second copy.

Writes that only the lost members had are gone, so use the most recent directory. With
--compare-with, the command refuses if another directory has later entries.

` + revisionHelp + `

Members in --keep-members become learners. Start them with empty data directories and
--initial-cluster-state=existing, and then promote them.

The server's --recover does all of this on all members: see docs/disaster-recovery.md.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			if err := revisions.check(c.ErrOrStderr(), c.Flags()); err != nil {
				return err
			}
			opts.Revisions, err = revisions.choose(time.Now(), 0, opts.DataDir)
			if err != nil {
				return err
			}
			result, err := offlinedir.Recover(opts)
			if err != nil {
				return err
			}
			printRecovered(out, &opts, &revisions, &result)
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&opts.DataDir, "data-dir", "", "data directory of the surviving member")
	f.StringVar(&opts.WALDir, "wal-dir", "", "the member's --wal-dir, if it has one")
	addCompareFlag(f, &opts.Others)
	addDropFlag(f, &opts.DropLost)
	revisions.add(f, "the recovered data")
	f.StringSliceVar(&opts.KeepMembers, "keep-members", nil,
		"other members to keep, each as a name, an ID, or NAME=PEER-URL")
	f.StringSliceVar(&opts.PeerURLs, "initial-advertise-peer-urls", nil,
		"the member's peer URLs, if they have changed")
	_ = c.MarkFlagRequired("data-dir") // the flag exists
	return c
}

// addCompareFlag adds --compare-with.
func addCompareFlag(f *pflag.FlagSet, others *[]string) {
	f.StringArrayVar(others, "compare-with", nil,
		"another member's data or WAL directory; fail if it has later entries (repeatable)")
}

// printRecovered prints the result and the next steps.
func printRecovered(out io.Writer, opts *offlinedir.RecoverOptions, revisions *revisionFlags,
	result *offline.Recovered) {
	printCompared(out, result.Compared, result.Uncompared())
	printDropped(out, &result.Dropped)
	if result.ShortWAL != nil {
		fmt.Fprintf(out, "%s.\n", result.ShortWAL)
	}
	fmt.Fprintf(out, "%s now holds the new cluster %x. Member %x is its only voter.\n",
		opts.DataDir, result.Cluster, uint64(result.Member))
	fmt.Fprintf(out, "It ends at revision %d, with entry %d of term %d.\n", result.Revision, result.Index, result.Term)
	revisions.start = max(revisions.start, result.CompactedAt)
	revisions.printFirst(out, result.Revision, result.GapDue)
	if result.CompactedAt != 0 {
		fmt.Fprintf(out, "Warning: %s.\n", offline.HeldFormatWarning)
	}
	if n := result.Index - result.Committed; n > 0 {
		fmt.Fprintf(out, "The last entries (%d) were not yet marked as committed. They were "+
			"applied.\n", n)
	}
	fmt.Fprintf(out, "The data of cluster %x is kept in %s.\n", result.Before, strings.Join(result.SetAsideDirs, " and "))
	fmt.Fprintln(out, "Start the member with its previous flags.")
	for _, m := range result.Kept {
		fmt.Fprintf(out, "Then start %s with an empty data directory, and\n"+
			"  --initial-cluster-state=existing --initial-cluster=%s\n"+
			"Promote it: detcdctl member promote %x\n",
			show.Plain(m.Name), shellword.Quote(result.InitialCluster()), uint64(m.ID))
	}
}
