package main

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/node/backup/etcddb"
)

func snapshotCommand(p *printer) *cobra.Command {
	c := &cobra.Command{Use: "snapshot <subcommand>", Short: "Inspect or restore snapshot files"}
	c.Aliases = []string{"s"} // etcdutl accepts this prefix, which set-aside shares
	c.AddCommand(snapshotStatusCommand(p), snapshotRestoreCommand(p))
	return c
}

func snapshotStatusCommand(p *printer) *cobra.Command {
	return &cobra.Command{
		Use:   "status FILE",
		Short: "Verify a snapshot file and print its status",
		Long: `Verify a snapshot file, and print its hash, revision, key count, size and storage version.

FILE comes from "snapshot save" on detcd or etcd, or is member/snap/db of a stopped etcd.
It is not modified. A wrong SHA-256 is an error. member/snap/db has none, so only its structure
is checked.`,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return exitCodeError{exitBadArgs, errors.New("snapshot status requires exactly one argument")}
			}
			status, err := offlinedir.BackupStatus(args[0])
			if err != nil {
				return err
			}
			if info, err := os.Stat(args[0]); err == nil && !etcddb.HasHash(info.Size()) {
				fmt.Fprintf(c.ErrOrStderr(), "%s has no SHA-256, so only its structure was "+
					"checked. That is normal for member/snap/db, but not for a saved snapshot.\n",
					args[0])
			}
			return p.print(show.BackupStatus(show.Backup(status)))
		},
	}
}

func snapshotRestoreCommand(p *printer) *cobra.Command {
	var opts offlinedir.RestoreOptions
	var peerURLs string
	var revisions revisionFlags
	c := &cobra.Command{
		Use:   "restore FILE --data-dir DIR",
		Short: "Restore a snapshot file into a new data directory",
		Long: `Restore a detcd or etcd snapshot file into the data directory of a new cluster.

Run the command once per member, with the same file, --initial-cluster and --initial-cluster-token,
and the member's own --name and --initial-advertise-peer-urls. Start the members with these flags.

` + revisionHelp,
		RunE: func(c *cobra.Command, args []string) (err error) {
			if len(args) != 1 {
				return exitCodeError{exitBadArgs, errors.New("snapshot restore requires exactly one argument")}
			}
			if err := revisions.check(c.ErrOrStderr(), c.Flags()); err != nil {
				return err
			}
			opts.Path = args[0]
			if opts.DataDir == "" {
				opts.DataDir = opts.Name + ".etcd"
			}
			opts.AdvertisePeerURLs, err = parseURLs(peerURLs)
			if err != nil {
				return err
			}
			opts.Revisions, err = revisions.choose(time.Now(), fileRevision(opts.Path),
				opts.DataDir)
			if err != nil {
				return err
			}
			if revisions.isAuto() {
				fmt.Fprintf(c.ErrOrStderr(), "To restore other members in parallel, use:%s\n",
					revisions.sameState())
			}
			result, err := offlinedir.RestoreBackup(opts)
			if err != nil {
				return err
			}
			warnIfFrozen(c.ErrOrStderr(), result)
			_, err = fmt.Fprintf(p.out, "%s holds member %x of cluster %x, at revision %d.\n", opts.DataDir, uint64(result.Member), result.Cluster, result.Revision)
			if revisions.first(result.Revision) == 0 {
				revisions.printFirst(c.ErrOrStderr(), result.Revision, true)
			}
			return err
		},
	}
	f := c.Flags()
	f.StringVar(&opts.DataDir, "data-dir", "", "data directory to create (default: NAME.etcd)")
	f.StringVar(&opts.WALDir, "wal-dir", "", "separate WAL directory to create")
	f.StringVar(&opts.InitialCluster, "initial-cluster", "default=http://localhost:2380", "all members of the new cluster, as NAME=URL,...")
	f.StringVar(&opts.InitialClusterToken, "initial-cluster-token", "etcd-cluster",
		"unique token for the new cluster")
	f.StringVar(&peerURLs, "initial-advertise-peer-urls", "http://localhost:2380",
		"this member's peer URLs")
	f.StringVar(&opts.Name, "name", "default", "this member's name")
	f.BoolVar(&opts.SkipHashCheck, "skip-hash-check", false,
		"ignore a missing or wrong integrity hash (required for a copy of etcd's member/snap/db)")
	revisions.add(f, "the snapshot")
	f.Uint64("initial-memory-map-size", 0, "ignored (etcdutl compatibility)")
	_ = c.MarkFlagDirname("data-dir") // the flags exist
	_ = c.MarkFlagDirname("wal-dir")
	return c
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
