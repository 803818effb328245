package boot

import (
	"fmt"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// Here a data directory gets data that no member has written: the beginning of a new cluster.

// Recovery says how a member's data becomes the start of a new cluster.
type Recovery struct {
	offline.Refounding
	// Others are data directories of other members, or copies of them. Where one of them has later
	// entries, it is to be taken instead.
	Others []string
	// WALDir is what the data directory was opened with.
	WALDir string
	Logger port.Logger
	Means  offline.Means
}

// Recover makes the data in an open directory the start of a new cluster. The old data is kept in the
// directory. After an error everything is as it was, or the next who opens the directory finishes what
// was begun.
func Recover(m Machine, dir *datadir.Dir, opts Recovery) (result offline.Recovered, err error) {
	data := Data(m, dir.Path(), opts.WALDir, dir.LogPath(), dir.SnapshotPath(), opts.Logger)
	data.Means = opts.Means
	var fresh *datadir.Fresh
	result, err = data.Recover(opts.Refounding, OthersAt(m, opts.Others), func() (to node.Ports, err error) {
		if fresh, err = dir.Fresh(true); err == nil {
			to = node.Ports{WALDisk: m.Disk(fresh.Log), SnapshotDisk: m.Disk(fresh.Snapshots)}
		}
		return to, err
	})
	if err == nil && dir.FormatRaised() {
		err = wal.Rename(m.Disk(fresh.Log))
	}
	if err != nil {
		return result, err
	}
	if err := WriteIdentity(m, fresh.Notes, Identity{Self: result.Member, Cluster: result.Cluster}); err != nil {
		return result, err
	}
	result.Aside, err = dir.Exchange(fmt.Sprintf("cluster-%x", result.Before))
	return result, err
}

// WindBack writes a point in time of an old cluster into a new directory: the start of a new cluster,
// of which the member that has kept that past is the only voter.
func WindBack(m Machine, dir *datadir.Dir, past *offline.Past, opts offline.Refounding) (result offline.Recovered, err error) {
	if result, err = past.Refound(opts, portsOf(m, dir)); err != nil {
		return result, err
	}
	if err := renameFiles(m, dir); err != nil {
		return result, err
	}
	return result, WriteIdentity(m, dir.Notes(), Identity{Self: result.Member, Cluster: result.Cluster})
}

// Restoration says how a backup becomes the data of a founding member.
type Restoration struct {
	Who Identity
	// State makes the state.
	State func(offline.Beginning) (*statemachine.Machine, error)
	// RevisionBump is offline.NewCluster's, SegmentBytes and Limits are node.Config's.
	RevisionBump uint64
	SegmentBytes int64
	Limits       node.Limits
}

// Restore writes the data of a founding member into a new directory, and returns its revision.
func Restore(m Machine, dir *datadir.Dir, opts Restoration) (revision int64, err error) {
	// From here on a log is expected. So a member that is started with what a crash has left
	// refuses to, and does not begin empty.
	if err := dir.Opened(); err != nil {
		return 0, err
	}
	ident := opts.Who
	cluster := offline.NewCluster{ID: ident.Cluster, Members: ident.Founding, RevisionBump: opts.RevisionBump}
	config := node.Config{ID: ident.Self, ClusterID: ident.Cluster, SegmentBytes: opts.SegmentBytes, Limits: opts.Limits}
	err = offline.WriteBeginning(config, portsOf(m, dir), func(o statemachine.Outside) (*statemachine.Machine, error) {
		state, err := opts.State(cluster.Beginning(o))
		if err == nil {
			revision = state.Revision()
		}
		return state, err
	})
	if err != nil {
		return 0, err
	}
	if err := renameFiles(m, dir); err != nil {
		return 0, err
	}
	return revision, WriteIdentity(m, dir.Notes(), Identity{Self: ident.Self, Cluster: ident.Cluster})
}

func portsOf(m Machine, dir *datadir.Dir) node.Ports {
	return node.Ports{WALDisk: m.Disk(dir.LogPath()), SnapshotDisk: m.Disk(dir.SnapshotPath())}
}
