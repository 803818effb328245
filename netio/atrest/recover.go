package atrest

import (
	"errors"
	"math/rand/v2"
	"slices"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/offline"
)

// Recovery says which data directory is to become the start of a new cluster.
type Recovery struct {
	DataDir, WALDir string
	// Others are data directories of other members of the old cluster, or copies of them. Where one of them has later entries, it is to be taken instead.
	Others []string
	// KeepMembers are other members that the new cluster has from the beginning, by name or id. They start with empty data directories.
	KeepMembers []string
	// PeerURLs, if any, are where the member will be reached by others.
	PeerURLs []string
	// DropLost is offline.Refounding's.
	DropLost bool
	Logger   *zap.Logger
	// RevisionBump, unless 0, is added to the revision, and all history is compacted.
	RevisionBump uint64
}

// Recover makes a member's data directory the start of a new cluster. No process may work in it. The old data is kept in the directory. After an error everything is as it was, or the next
// who opens the directory finishes what was begun.
func Recover(opts Recovery) (result offline.Recovered, err error) {
	if err := datadir.Used(disk.System, opts.DataDir); err != nil {
		return result, err
	}
	dir, err := disk.OpenDir(opts.DataDir, disk.DirOptions{WALDir: opts.WALDir})
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	refounding := offline.Refounding{Cluster: rand.Uint64() | 1, PeerURLs: slices.Sorted(slices.Values(opts.PeerURLs)),
		Keep: opts.KeepMembers, DropLost: opts.DropLost, RevisionBump: int64(opts.RevisionBump)}
	return boot.Recover(disk.System, dir.Dir, boot.Recovery{
		Refounding: refounding, Others: opts.Others, WALDir: opts.WALDir, Logger: loggerOrNop(opts.Logger),
		Means: toolResources(opts.DataDir),
	})
}
