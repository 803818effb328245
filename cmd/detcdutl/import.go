package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/detcd/detcd/internal/shellword"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/netio/etcddir"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// importCommand converts an etcd data directory for detcd.
func importCommand(out io.Writer) *cobra.Command {
	var from, fromWAL, peerURLs string
	var others []string
	var opts offlinedir.RestoreOptions
	c := &cobra.Command{
		Use:   "import --from ETCDDIR --data-dir DIR",
		Short: "Import an etcd data directory",
		Long: `Convert a data directory of etcd 3.4 to 3.7, with its keys, history, leases, users, roles and
alarms. etcd's directory is not modified.

Stop all etcd members first, and import the most recent member. Pass each other member's directory
with --compare-with: the command fails if one of them has later entries. Do not kill a single member
older than 3.4.21 or 3.5.5, or it loses its last writes.

A single member keeps its name and peer URLs. If etcd had several members, --initial-cluster is
required. Either list only this member and add the others later, with empty directories. Or run
the command once per member, with the same --from, --initial-cluster and --initial-cluster-token,
and the member's own --name and --initial-advertise-peer-urls.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			dir, err := etcddir.Open(from, fromWAL)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, dir.Close()) }()
			compared, err := compareEtcd(dir, from, others)
			if err != nil {
				return err
			}
			opts.Name = cmp.Or(opts.Name, dir.Self.Name, "default")
			peerURLs = cmp.Or(peerURLs, strings.Join(dir.Self.PeerURLs, ","))
			opts.AdvertisePeerURLs, err = parseURLs(peerURLs)
			if err != nil {
				return err
			}
			if opts.InitialCluster == "" {
				opts.InitialCluster = opts.Name + "=" + strings.ReplaceAll(peerURLs, ",", ","+opts.Name+"=")
				if err := requireSingleMember(dir, opts.InitialCluster); err != nil {
					return fmt.Errorf("%s: %w", from, err)
				}
			}
			var members []logentry.MemberInfo // of etcd's cluster
			opts.State = func(b offline.RestoreHooks) (*statemachine.Machine, error) {
				return dir.State(func(imported *statemachine.Imported) error {
					members = slices.Clone(imported.Members)
					return b.Change(imported)
				})
			}
			opts.KeepRevisions = true // no write is lost
			result, err := offlinedir.RestoreBackup(opts)
			if err != nil {
				return err
			}
			warnIfFrozen(c.ErrOrStderr(), result)
			printCompared(out, compared, offline.Uncompared(members, dir.Self.ID, compared))
			fmt.Fprintf(out, "%s holds the data of %s, up to entry %d of term %d: it is member %x of cluster %x, at revision %d.\n",
				opts.DataDir, from, dir.End.Index, dir.End.Term, uint64(result.Member), result.Cluster, result.Revision)
			if n := dir.End.Index - dir.Stored; n > 0 {
				fmt.Fprintf(out, "The last entries (%d) came from etcd's WAL. All were applied, including any not yet marked as committed.\n", n)
			}
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&from, "from", "", "data directory of etcd")
	f.StringVar(&fromWAL, "from-wal-dir", "", "etcd's --wal-dir, if it had one")
	f.StringArrayVar(&others, "compare-with", nil, "data directory of another member of etcd's cluster, or a copy; repeatable")
	f.StringVar(&opts.DataDir, "data-dir", "", "data directory to create")
	f.StringVar(&opts.WALDir, "wal-dir", "", "separate WAL directory to create")
	f.StringVar(&opts.Name, "name", "", "this member's name (default: its name in etcd)")
	f.StringVar(&peerURLs, "initial-advertise-peer-urls", "",
		"this member's peer URLs (default: its URLs in etcd)")
	f.StringVar(&opts.InitialCluster, "initial-cluster", "", "all members of the new cluster, as NAME=URL,... (default: this one alone; required if etcd had several)")
	f.StringVar(&opts.InitialClusterToken, "initial-cluster-token", "etcd-cluster", "token that distinguishes the new cluster from others with the same members")
	// These calls fail only for unknown flags.
	_ = errors.Join(c.MarkFlagRequired("from"), c.MarkFlagRequired("data-dir"), c.MarkFlagDirname("from"), c.MarkFlagDirname("data-dir"))
	return c
}

func warnIfFrozen(stderr io.Writer, result offlinedir.RestoreResult) {
	if result.CorruptAlarm {
		fmt.Fprintf(stderr, "Warning: %s.\n", boot.FrozenWarning)
	}
}

// requireSingleMember rejects the default --initial-cluster if etcd had other members. The same
// command on each of them would split the cluster.
func requireSingleMember(dir *etcddir.Dir, singleMemberCluster string) error {
	members, err := dir.Members()
	if err != nil {
		return fmt.Errorf("--initial-cluster is required, as etcd's membership is unknown: %w", err)
	}
	isOther := func(p core.Peer) bool { return uint64(p.ID) != dir.Self.ID }
	if !slices.ContainsFunc(members, isOther) {
		return nil
	}
	return fmt.Errorf("--initial-cluster is required, as this etcd cluster has other members: "+
		"importing each member's own directory would create separate clusters. Nothing was "+
		"written. Stop all members. Then either import the same directory once for each member, "+
		"with all of them in --initial-cluster; or import on ONE machine only, with "+
		"--initial-cluster=%s and add the others with empty directories. See docs/offline.md, "+
		"or docs/migration.md for kubeadm", shellword.Quote(singleMemberCluster))
}

// compareEtcd returns an error if another member's directory has later entries.
func compareEtcd(dir *etcddir.Dir, from string, others []string) (compared []offline.Comparison, err error) {
	for _, path := range others {
		other, err := etcddir.Open(path, "")
		if err != nil {
			return nil, err
		}
		if err := other.Close(); err != nil {
			return nil, err
		}
		if err := offline.CheckLatestWAL(from, dir.End, path, other.End); err != nil {
			return nil, err
		}
		compared = append(compared, offline.Comparison{Path: path, End: other.End, Member: other.Self.ID})
	}
	return compared, nil
}

// printCompared prints the directories that were compared, and the members that were not.
func printCompared(out io.Writer, compared []offline.Comparison, uncompared string) {
	for _, v := range compared {
		fmt.Fprintf(out, "%s.\n", v)
	}
	if uncompared != "" {
		fmt.Fprintf(out, "%s.\n", uncompared)
	}
}

// exportCommand converts a data directory for etcd.
func exportCommand(out io.Writer) *cobra.Command {
	var dataDir, walDir, destDir string
	var dropLost bool
	var others []string
	c := &cobra.Command{
		Use:   "export --data-dir DIR --to ETCDDIR",
		Short: "Export a data directory for etcd",
		Long: `Convert a data directory for etcd 3.4 to 3.7, with its keys, history, leases, users, roles and
alarms. All entries in the WAL are applied. detcd's directory is not modified.

Stop all members first, and export the most recent member. Pass each other member's directory
with --compare-with: the command fails if one of them has later entries.

The result is a single-member cluster. Export on one machine only, and add the other members with
empty directories. See docs/migration.md#roll-back-by-export.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			data, err := offlinedir.ReadToExport(dataDir, walDir, destDir, dropLost, others...)
			if err != nil {
				return err
			}
			defer data.Close()
			self := data.Identity.Member
			_, term := data.State.Applied()
			term += data.State.Following().TermOffset
			state, err := data.ToSingleMember(self)
			if err != nil {
				return err
			}
			if err := etcddir.Write(destDir, state, data.Identity.Cluster, term); err != nil {
				return err
			}
			printCompared(out, data.Compared, offline.Uncompared(data.Members, self, data.Compared))
			printDropped(out, &data.Dropped)
			if data.ShortWAL != nil {
				fmt.Fprintf(out, "%s.\n", data.ShortWAL)
			}
			fmt.Fprintf(out, "%s holds the data of member %x, up to entry %d of term %d: revision %d. Start etcd with --name=%s and --data-dir=%s. It is a single-member cluster.\n",
				destDir, self, data.Index, data.Term, state.Revision(),
				shellword.Quote(state.Members()[0].Name), shellword.Quote(destDir))
			return nil
		},
	}
	addDataDirFlag(c, &dataDir)
	c.Flags().StringVar(&walDir, "wal-dir", "", "the member's --wal-dir, if it has one")
	c.Flags().StringVar(&destDir, "to", "", "etcd's --data-dir (Debian: /var/lib/etcd/default); must be empty, absent or set aside")
	addCompareFlag(c.Flags(), &others)
	addDropFlag(c.Flags(), &dropLost)
	_ = errors.Join(c.MarkFlagRequired("to"), c.MarkFlagDirname("to")) // the flag exists
	return c
}
