package boot

import (
	"fmt"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// This file writes the initial data of a new cluster, from a recovery or a restore.

// Recovery configures how a member's data becomes the start of a new cluster.
type Recovery struct {
	offline.NewClusterOptions
	// Others are other members' data directories, or copies of them. If one has later entries, it
	// should be recovered instead.
	Others []string
	// WALDir is the --wal-dir with which the data directory was opened.
	WALDir string
	Logger port.Logger
	// Resources are the resources and limits of the recovery.
	Resources offline.Resources
}

// Recover makes the data in an open directory the start of a new cluster, and keeps the old data
// there. After an error, either the data is unchanged, or the next datadir.Open finishes the work.
// The directory of an earlier build may have been converted (datadir.Dir.Upgrade).
func Recover(m FileSystem, dir *datadir.Dir, opts Recovery) (result offline.Recovered, err error) {
	data := Data(m, dir.Path(), opts.WALDir, dir.LogPath(), dir.SnapshotPath(), opts.Logger)
	data.Resources = opts.Resources
	var staged *datadir.Staging
	result, err = data.Recover(opts.NewClusterOptions, OtherDataDirs(m, opts.Others), func() (to node.Ports, err error) {
		if staged, err = dir.Staging(true); err == nil {
			to = node.Ports{WALDisk: m.Disk(staged.Log), SnapshotDisk: m.Disk(staged.Snapshots)}
		}
		return to, err
	})
	if err != nil {
		return result, err
	}
	if err := WriteIdentity(m, staged.Notes, Identity{Self: result.Member, Cluster: result.Cluster}); err != nil {
		return result, err
	}
	result.SetAsideDirs, err = dir.Exchange(fmt.Sprintf("cluster-%x", result.Before))
	return result, err
}

// RecoverToPoint performs a point-in-time recovery into a new directory. The member that retained
// the past state is the new cluster's only voter.
func RecoverToPoint(m FileSystem, dir *datadir.Dir, past *offline.RestorePoint, opts offline.NewClusterOptions) (result offline.Recovered, err error) {
	if err := dir.Upgrade(); err != nil {
		return result, err
	}
	if result, err = past.RecoverAsNew(opts, portsOf(m, dir)); err != nil {
		return result, err
	}
	return result, WriteIdentity(m, dir.Notes(), Identity{Self: result.Member, Cluster: result.Cluster})
}

// Restoration configures how a backup becomes the data of an initial member.
type Restoration struct {
	// Identity is the identity of the member, and lists the initial members.
	Identity Identity
	// State builds the state machine.
	State func(offline.RestoreHooks) (*statemachine.Machine, error)
	offline.Revisions
	// SegmentBytes and Limits are core.Config's.
	SegmentBytes int64
	Limits       core.Limits
}

// Restore writes the data of an initial member into a new directory, and returns its revision.
func Restore(m FileSystem, dir *datadir.Dir, opts Restoration) (revision int64, err error) {
	// From here on a WAL is expected, so after a crash the member refuses to start empty.
	if err := dir.Opened(); err != nil {
		return 0, err
	}
	ident := opts.Identity
	cluster := offline.NewCluster{ID: ident.Cluster, Members: ident.InitialMembers,
		Revisions: opts.Revisions}
	config := core.Config{ID: ident.Self, ClusterID: ident.Cluster, SegmentBytes: opts.SegmentBytes, Limits: opts.Limits}
	err = offline.WriteInitialData(config, portsOf(m, dir), func(o store.External) (*statemachine.Machine, error) {
		state, err := opts.State(cluster.RestoreHooks(o))
		if err == nil {
			opts.ScheduleGap(state)
			revision = state.Revision()
		}
		return state, err
	})
	if err != nil {
		return 0, err
	}
	return revision, WriteIdentity(m, dir.Notes(), Identity{Self: ident.Self, Cluster: ident.Cluster})
}

func portsOf(m FileSystem, dir *datadir.Dir) node.Ports {
	return node.Ports{WALDisk: m.Disk(dir.LogPath()), SnapshotDisk: m.Disk(dir.SnapshotPath())}
}
