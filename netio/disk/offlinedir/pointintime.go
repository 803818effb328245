package offlinedir

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/datadir"
)

// PointInTimeOptions holds the options of a point-in-time recovery from a data directory.
type PointInTimeOptions struct {
	// From is a member's data directory or a copy, and FromWALDir its WAL directory, if separate.
	// The member may be running.
	From, FromWALDir string
	To               offline.RecoveryTarget
	// Others are data directories of other members of the same cluster, or copies. If one has later
	// entries, it must be used instead.
	Others []string
	// DataDir is the data directory to create. It must not exist.
	DataDir string
	// PeerURLs, if set, are the member's new peer URLs.
	PeerURLs []string
	offline.Revisions
	// DropLost omits lost values instead of failing.
	DropLost bool
	Logger   *zap.Logger
}

// RecoverToPoint performs point-in-time recovery: it creates a data directory with a cluster's
// earlier state. That starts a new cluster, whose only voter is the source member. The source
// directory is not changed.
func RecoverToPoint(opts PointInTimeOptions) (result offline.Recovered, err error) {
	log, snapshots, walErr := disk.Peek(opts.From, opts.FromWALDir)
	if walErr != nil {
		log, snapshots = disk.PeekWithoutLog(opts.From)
	}
	data := newData(opts.From, opts.FromWALDir, log, snapshots, opts.Logger)
	data.Resources = toolResources(opts.DataDir)
	data.LogGuessed = opts.FromWALDir == "" && datadir.WALDirOf(disk.System, opts.From) != ""
	past, err := data.At(opts.To)
	if err != nil {
		return result, cmp.Or(walErr, err)
	}
	compared, err := past.Compare(boot.OtherDataDirs(disk.System, opts.Others))
	if err != nil {
		return result, err
	}
	newCluster := offline.NewClusterOptions{Cluster: rand.Uint64() | 1, PeerURLs: slices.Sorted(slices.Values(opts.PeerURLs)),
		Revisions: opts.Revisions, DropLost: opts.DropLost}
	err = disk.MakeDir(opts.DataDir, func(d *disk.Dir) (err error) {
		result, err = boot.RecoverToPoint(disk.System, d.Dir, past, newCluster)
		return err
	})
	result.Compared = compared
	return result, err
}
