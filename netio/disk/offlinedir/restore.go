package offlinedir

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/server/capacity"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/statemachine"
)

// RestoreOptions holds the options of a restore: a backup, and the new cluster's bootstrap flags.
type RestoreOptions struct {
	Path string // of the backup
	// State, if not nil, builds the state, and Path is not read.
	State func(offline.RestoreHooks) (*statemachine.Machine, error)
	// These are as in config.Member. DataDir must have no member yet, and WALDir no WAL.
	Name, DataDir, WALDir               string
	InitialCluster, InitialClusterToken string
	AdvertisePeerURLs                   []url.URL
	SkipHashCheck                       bool
	offline.Revisions
}

// RestoreResult is the result of a restore.
type RestoreResult struct {
	Member   port.MemberID
	Cluster  uint64
	Revision int64
	// CorruptAlarm reports the cluster-wide CORRUPT alarm: see boot.FrozenWarning.
	CorruptAlarm bool
}

// RestoreBackup creates the data directory of one member of a new cluster. Restore every member
// from the same backup, with the same flags. The backup is not changed. After an error, nothing is
// left of the directory.
func RestoreBackup(opts RestoreOptions) (result RestoreResult, err error) {
	flags := boot.Flags{
		Name: opts.Name, AdvertisePeerURLs: listen.FormatURLs(opts.AdvertisePeerURLs),
		InitialCluster: opts.InitialCluster, InitialClusterToken: opts.InitialClusterToken,
		Resolve: listen.Resolve,
	}
	identity, err := flags.InitialMembers()
	if err != nil {
		return result, err
	}
	existing, err := os.ReadDir(opts.DataDir)
	if !datadir.Vacant(disk.System, opts.DataDir) || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return result, fmt.Errorf("data-dir %q not empty or could not be read: %s must not exist", opts.DataDir, filepath.Join(opts.DataDir, "member"))
	}
	if _, hasWAL := datadir.FindLog(disk.System, opts.WALDir); opts.WALDir != "" &&
		(hasWAL || disk.System.Exists(filepath.Join(opts.WALDir, datadir.LogName))) {
		return result, fmt.Errorf("wal-dir %q exists, and has a WAL: see docs/offline.md#set-data-aside",
			opts.WALDir)
	}
	// The directory may be a mount point, with data that was set aside.
	newWAL := opts.WALDir
	if disk.System.Exists(newWAL) {
		newWAL = filepath.Join(newWAL, datadir.LogName)
	}
	created := err != nil
	dir, err := disk.OpenDir(opts.DataDir,
		disk.DirOptions{WALDir: opts.WALDir, IgnoreFormerMember: true})
	if err != nil {
		return result, err
	}
	defer func() {
		if err = errors.Join(err, dir.Close()); err != nil {
			opts.cleanUp(existing)
			_ = os.RemoveAll(newWAL) // an empty path is ignored
			if created {
				_ = os.Remove(opts.DataDir)
			}
		}
	}()
	if opts.State == nil {
		opts.State = opts.loadState
	}
	result = RestoreResult{Member: identity.Self, Cluster: identity.Cluster}
	state := func(b offline.RestoreHooks) (*statemachine.Machine, error) {
		m, err := InBulk(opts.State)(b)
		result.CorruptAlarm = err == nil && m.Corrupt(0)
		return m, err
	}
	result.Revision, err = boot.Restore(disk.System, dir.Dir, boot.Restoration{
		Identity: identity, State: state, Revisions: opts.Revisions,
		Limits: core.Limits{StoreBytes: capacity.ToolBudget()},
	})
	return result, err
}

// InBulk makes a restore compress its values on all cores.
func InBulk(build offline.BuildState) offline.BuildState {
	return func(hooks offline.RestoreHooks) (*statemachine.Machine, error) {
		if files, ok := hooks.External.Files.(*values.Files); ok {
			beginBulk(files)
		}
		return build(hooks)
	}
}

// cleanUp removes the files that a failed restore has created.
func (opts *RestoreOptions) cleanUp(existing []os.DirEntry) {
	for _, name := range []string{datadir.MemberName, datadir.FormatName, datadir.LockName} {
		existed := slices.ContainsFunc(existing, func(entry os.DirEntry) bool { return entry.Name() == name })
		if name == datadir.MemberName || !existed {
			_ = os.RemoveAll(filepath.Join(opts.DataDir, name)) // the earlier error matters more
		}
	}
}

// loadState builds the new cluster's state from the backup.
func (opts *RestoreOptions) loadState(beginning offline.RestoreHooks) (machine *statemachine.Machine, err error) {
	err = readBackup(opts.Path, func(b *offline.Backup) error {
		if !opts.SkipHashCheck {
			if err := b.Verify(); err != nil {
				return err
			}
		}
		machine, err = b.State(beginning.Change)
		return err
	})
	return machine, err
}
