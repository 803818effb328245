package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/netio/atrest"
	"github.com/detcd/detcd/node/offline"
)

// recoverCommand makes a cluster of what one member of a lost one has.
func recoverCommand(out io.Writer) *cobra.Command {
	var how atrest.Recovery
	var markCompacted bool
	c := &cobra.Command{
		Use:   "recover --data-dir DIR",
		Short: "Recover from quorum loss with one member's data directory",
		Long: `Recover from permanent quorum loss. The member becomes the only voter of a new cluster with a
new ID, and all entries in its WAL are committed. The old data is kept, so the disk needs space for
a second copy.

Writes that only the lost members had are gone, so use the most recent directory. With
--compare-with, the command refuses if another directory has later entries. --bump-revision with
--mark-compacted makes watchers that have seen lost writes reload.

Members in --keep-members become learners. Start them with empty data directories and
--initial-cluster-state=existing, and then promote them.

Runbook: docs/disaster-recovery.md#recover-from-quorum-loss`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if err := checkBump(how.RevisionBump, markCompacted); err != nil {
				return err
			}
			done, err := atrest.Recover(how)
			if err != nil {
				return err
			}
			tellRecovered(out, &how, &done)
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&how.DataDir, "data-dir", "", "data directory of the surviving member")
	f.StringVar(&how.WALDir, "wal-dir", "", "the member's --wal-dir, if it has one")
	compareFlag(f, &how.Others)
	dropFlag(f, &how.DropLost)
	bumpFlags(f, &how.RevisionBump, &markCompacted, "the recovered data")
	f.StringSliceVar(&how.KeepMembers, "keep-members", nil,
		"other members to keep, each as a name, an ID, or NAME=PEER-URL")
	f.StringSliceVar(&how.PeerURLs, "initial-advertise-peer-urls", nil,
		"the member's peer URLs, if they have changed")
	_ = c.MarkFlagRequired("data-dir") // there is such a flag
	return c
}

// compareFlag names the directories of other members.
func compareFlag(f *pflag.FlagSet, others *[]string) {
	f.StringArrayVar(others, "compare-with", nil,
		"another member's data or WAL directory; fail if it has later entries (repeatable)")
}

// tellRecovered says what was done, and what comes next.
func tellRecovered(out io.Writer, how *atrest.Recovery, done *offline.Recovered) {
	tellCompared(out, done.Compared, done.Uncompared())
	tellDropped(out, &done.Dropped)
	if done.Early != nil {
		fmt.Fprintf(out, "%s.\n", done.Early)
	}
	fmt.Fprintf(out, "%s now holds the new cluster %x. Member %x is its only voter.\n",
		how.DataDir, done.Cluster, uint64(done.Member))
	fmt.Fprintf(out, "It ends at revision %d, with entry %d of term %d.\n", done.Revision, done.Index, done.Term)
	if how.RevisionBump > 0 {
		tellBumped(out, done.Revision+int64(how.RevisionBump))
	}
	if n := done.Index - done.Committed; n > 0 {
		fmt.Fprintf(out, "The last entries (%d) were not yet marked as committed. They were "+
			"applied.\n", n)
	}
	fmt.Fprintf(out, "The data of cluster %x is kept in %s.\n", done.Before, strings.Join(done.Aside, " and "))
	fmt.Fprintln(out, "Start the member with its previous flags.")
	for _, m := range done.Kept {
		fmt.Fprintf(out, "Then start %s with an empty data directory, --initial-cluster-state=existing and --initial-cluster=%s. Promote it: detcdctl member promote %x\n",
			show.Plain(m.Name), show.Plain(done.InitialCluster()), uint64(m.ID))
	}
}
