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
	c := &cobra.Command{
		Use:   "recover --data-dir DIR",
		Short: "Make one member's data directory the start of a new cluster",
		Long: `Make one member's data directory the start of a new cluster. This is for a cluster that has lost its majority for good.

The member becomes the only voter of the new cluster, which has an id of its own. All entries of its log count. What only
lost members had is lost, so take the directory that has the latest entries: with --compare-with DIR, once for each other
directory that is left, the command refuses if another one has later entries.

Members named with --keep-members belong to the new cluster, too. They start with empty data directories and
--initial-cluster-state=existing, and are then promoted. The old data is kept, so there must be room for a second copy.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			done, err := atrest.Recover(how)
			if err != nil {
				return err
			}
			tellRecovered(out, &how, &done)
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&how.DataDir, "data-dir", "", "data directory of the member that the new cluster begins with")
	f.StringVar(&how.WALDir, "wal-dir", "", "its directory for the write-ahead log, if that is apart")
	compareFlag(f, &how.Others)
	dropFlag(f, &how.DropLost)
	f.StringSliceVar(&how.KeepMembers, "keep-members", nil, "names or ids of other members that the new cluster has, too")
	f.StringSliceVar(&how.PeerURLs, "initial-advertise-peer-urls", nil, "where other members will reach this one, if that has changed")
	_ = c.MarkFlagRequired("data-dir") // there is such a flag
	return c
}

// compareFlag names the directories of other members.
func compareFlag(f *pflag.FlagSet, others *[]string) {
	f.StringArrayVar(others, "compare-with", nil, "data directory, or log, of another member of the same cluster, or a copy; may be given again")
}

// tellRecovered says what was done, and what comes next.
func tellRecovered(out io.Writer, how *atrest.Recovery, done *offline.Recovered) {
	tellCompared(out, done.Compared, done.Uncompared())
	tellDropped(out, &done.Dropped)
	if done.Early != nil {
		fmt.Fprintf(out, "%s.\n", done.Early)
	}
	fmt.Fprintf(out, "%s is the start of cluster %x now. Member %x is its only voter.\n", how.DataDir, done.Cluster, uint64(done.Member))
	fmt.Fprintf(out, "It ends at revision %d, with entry %d of term %d.\n", done.Revision, done.Index, done.Term)
	if n := done.Index - done.Committed; n > 0 {
		fmt.Fprintf(out, "Of the last entries (%d), the member did not know yet whether they are committed. They count.\n", n)
	}
	fmt.Fprintf(out, "The data of cluster %x is kept in %s.\n", done.Before, strings.Join(done.Aside, " and "))
	fmt.Fprintln(out, "Start the member with the flags that it had.")
	for _, m := range done.Kept {
		fmt.Fprintf(out, "Then start %s with an empty data directory, --initial-cluster-state=existing and --initial-cluster=%s. Promote it: detcdctl member promote %x\n",
			show.Plain(m.Name), show.Plain(done.InitialCluster()), uint64(m.ID))
	}
}
