package main

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/netio/atrest"
)

func snapshotCommand(p *printing) *cobra.Command {
	c := &cobra.Command{Use: "snapshot <subcommand>", Short: "Look at backups, and restore them"}
	c.AddCommand(snapshotStatusCommand(p), snapshotRestoreCommand(p))
	return c
}

func snapshotStatusCommand(p *printing) *cobra.Command {
	return &cobra.Command{
		Use:   "status FILE",
		Short: "Check a backup, and tell what it holds",
		Long: `Check a backup, and tell what it holds: hash, revision, number of keys, size, and the version of etcd that its form belongs to.

The file is one that detcd or etcd has sent ("snapshot save"), or the database of a stopped etcd (member/snap/db). It is only read.`,
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return failure{exitBadArgs, errors.New("snapshot status requires exactly one argument")}
			}
			status, err := atrest.BackupStatus(args[0])
			if err != nil {
				return err
			}
			return p.print(show.BackupStatus(show.Backup(status)))
		},
	}
}

func snapshotRestoreCommand(p *printing) *cobra.Command {
	var how atrest.Restoration
	var peerURLs string
	var markCompacted bool
	c := &cobra.Command{
		Use:   "restore FILE --data-dir DIR",
		Short: "Make a data directory of a backup",
		Long: `Make a data directory of a backup that detcd or etcd has sent. It belongs to a member of a new cluster.

A cluster of several members needs the command once for each member, with the same file, the same --initial-cluster and
--initial-cluster-token, and the member's own --name and --initial-advertise-peer-urls. Start the members with these flags then.

Clients that go on from before may have seen later revisions than the backup has. With --bump-revision N --mark-compacted
the new cluster begins N revisions later, and watches from before are told to start over.`,
		RunE: func(c *cobra.Command, args []string) (err error) {
			if len(args) != 1 {
				return failure{exitBadArgs, errors.New("snapshot restore requires exactly one argument")}
			}
			if err := checkBump(how.RevisionBump, markCompacted); err != nil {
				return err
			}
			how.Path = args[0]
			if how.DataDir == "" {
				how.DataDir = how.Name + ".etcd"
			}
			if how.AdvertisePeerURLs, err = parseURLs(peerURLs); err != nil {
				return err
			}
			done, err := atrest.RestoreBackup(how)
			if err != nil {
				return err
			}
			warnIfFrozen(c, done)
			_, err = fmt.Fprintf(p.out, "%s holds member %x of cluster %x, at revision %d.\n", how.DataDir, uint64(done.Member), done.Cluster, done.Revision)
			return err
		},
	}
	f := c.Flags()
	f.StringVar(&how.DataDir, "data-dir", "", "the data directory to make (default: NAME.etcd)")
	f.StringVar(&how.WALDir, "wal-dir", "", "a directory for the write-ahead log, if that is to be apart")
	f.StringVar(&how.InitialCluster, "initial-cluster", "default=http://localhost:2380", "all members of the new cluster, as NAME=URL,...")
	f.StringVar(&how.InitialClusterToken, "initial-cluster-token", "etcd-cluster", "what tells the new cluster from others with the same members")
	f.StringVar(&peerURLs, "initial-advertise-peer-urls", "http://localhost:2380", "where other members will reach this one")
	f.StringVar(&how.Name, "name", "default", "this member's name")
	f.BoolVar(&how.SkipHashCheck, "skip-hash-check", false, "take a file that has no hash, such as one from a data directory, or another one than it says")
	bumpFlags(f, &how.RevisionBump, &markCompacted, "the backup")
	f.Uint64("initial-memory-map-size", 0, "accepted as etcdutl's; nothing is mapped into memory")
	_ = c.MarkFlagDirname("data-dir") // there are such flags
	_ = c.MarkFlagDirname("wal-dir")
	return c
}

// bumpFlags are the flags of commands by which revisions may go back.
func bumpFlags(f *pflag.FlagSet, bump *uint64, markCompacted *bool, than string) {
	f.Uint64Var(bump, "bump-revision", 0, "how many revisions later than "+than+" the new cluster begins")
	f.BoolVar(markCompacted, "mark-compacted", false, "say that all before the new beginning is compacted; goes with --bump-revision")
}

// checkBump wants both flags or neither, as etcdutl does.
func checkBump(bump uint64, markCompacted bool) error {
	if markCompacted != (bump > 0) {
		return failure{exitBadArgs, errors.New("--mark-compacted required if --revision-bump > 0")}
	}
	if bump > 1<<60 { // revisions are signed: a larger bump could overflow, or be ignored
		return failure{exitBadArgs, errors.New("--bump-revision is too large: 1000000000 is usual")}
	}
	return nil
}

func parseURLs(list string) (urls []url.URL, err error) {
	for text := range strings.SplitSeq(list, ",") {
		u, err := url.Parse(strings.TrimSpace(text))
		if err != nil {
			return nil, err
		}
		urls = append(urls, *u)
	}
	return urls, nil
}
