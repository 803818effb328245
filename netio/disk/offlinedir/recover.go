package offlinedir

import (
	"errors"
	"math/rand/v2"
	"slices"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/datadir"
)

// RecoverOptions holds the options of Recover.
type RecoverOptions struct {
	DataDir, WALDir string
	// Others are data directories of other members of the old cluster, or copies. If one has later
	// entries, it must be used instead.
	Others []string
	// KeepMembers lists other members to keep in the new cluster, by name or id. They start with
	// empty data directories.
	KeepMembers []string
	// PeerURLs, if set, are the member's new peer URLs.
	PeerURLs []string
	// DropLost omits lost values instead of failing.
	DropLost bool
	Logger   *zap.Logger
	offline.Revisions
}

// Recover starts a new cluster from the data directory of a stopped member. The old data is kept in
// the directory. After an error, either nothing has changed, or the next process to open the
// directory completes the recovery.
func Recover(opts RecoverOptions) (result offline.Recovered, err error) {
	if err := datadir.CheckMemberDir(disk.System, opts.DataDir); err != nil {
		return result, err
	}
	dir, err := disk.OpenDir(opts.DataDir, disk.DirOptions{WALDir: opts.WALDir})
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	newCluster := offline.NewClusterOptions{Cluster: rand.Uint64() | 1, PeerURLs: slices.Sorted(slices.Values(opts.PeerURLs)),
		Keep: opts.KeepMembers, DropLost: opts.DropLost, Revisions: opts.Revisions}
	return boot.Recover(disk.System, dir.Dir, boot.Recovery{
		NewClusterOptions: newCluster, Others: opts.Others, WALDir: opts.WALDir, Logger: loggerOrNop(opts.Logger),
		Resources: toolResources(opts.DataDir),
	})
}
