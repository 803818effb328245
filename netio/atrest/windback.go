package atrest

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/offline"
)

// WindingBack says which point in time is to become the start of a new cluster.
type WindingBack struct {
	// From is a member's data directory, or a copy of it, and FromWALDir the directory of its log, if that is apart. The member may run meanwhile.
	From, FromWALDir string
	To               offline.Moment
	// Others are data directories of other members of the same cluster, or copies of them. Where
	// one of them has later entries, it is to be taken instead.
	Others []string
	// DataDir is the data directory to make. There must be none.
	DataDir string
	// PeerURLs, if any, are where the member will be reached by others.
	PeerURLs []string
	// RevisionBump, unless 0, has the new cluster begin that many revisions later, with all before compacted. So clients that have seen later revisions than that point in time had start over.
	RevisionBump uint64
	// DropLost is offline.Refounding's.
	DropLost bool
	Logger   *zap.Logger
}

// WindBack makes a data directory that holds what a cluster held at an earlier point in time. It is the start of a new cluster, of which the member whose data it comes from is the only voter. That
// member's directory stays as it is.
func WindBack(opts WindingBack) (result offline.Recovered, err error) {
	log, snapshots, walErr := disk.Peek(opts.From, opts.FromWALDir)
	if walErr != nil {
		log, snapshots = disk.PeekWithoutLog(opts.From)
	}
	data := newData(opts.From, opts.FromWALDir, log, snapshots, opts.Logger)
	data.Means = toolResources(opts.DataDir)
	data.LogGuessed = opts.FromWALDir == "" && datadir.WALDirOf(disk.System, opts.From) != ""
	past, err := data.At(opts.To)
	if err != nil {
		return result, cmp.Or(walErr, err)
	}
	compared, err := past.Compare(boot.OthersAt(disk.System, opts.Others))
	if err != nil {
		return result, err
	}
	refounding := offline.Refounding{Cluster: rand.Uint64() | 1, PeerURLs: slices.Sorted(slices.Values(opts.PeerURLs)),
		RevisionBump: int64(opts.RevisionBump), DropLost: opts.DropLost}
	err = disk.MakeDir(opts.DataDir, func(d *disk.Dir) (err error) {
		result, err = boot.WindBack(disk.System, d.Dir, past, refounding)
		return err
	})
	result.Compared = compared
	return result, err
}
