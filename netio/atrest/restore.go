package atrest

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/server/capacity"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Restoration says what a member's data is to be made of: a backup, and the flags with which the new cluster begins.
type Restoration struct {
	Path string // of the backup
	// State, unless nil, makes the state in place of that file.
	State func(offline.Beginning) (*statemachine.Machine, error)
	// These are as config.Member has them. DataDir must have no member yet. WALDir must not be there.
	Name, DataDir, WALDir               string
	InitialCluster, InitialClusterToken string
	AdvertisePeerURLs                   []url.URL
	SkipHashCheck                       bool
	// RevisionBump, unless 0, has the new cluster begin that many revisions later, with all before compacted. So clients that have seen revisions of after the backup start over.
	RevisionBump uint64
}

// Restored is what came of it.
type Restored struct {
	Member   port.MemberID
	Cluster  uint64
	Revision int64
	// Frozen reports the cluster-wide CORRUPT alarm: see boot.FrozenWarning.
	Frozen bool
}

// RestoreBackup makes the data directory of a member of a new cluster. Each member is given one, of the same backup and with the same flags. The backup is only read. After an error nothing is left of the
// directory.
func RestoreBackup(how Restoration) (done Restored, err error) {
	c := config.Member{Name: how.Name, InitialCluster: how.InitialCluster, InitialClusterToken: how.InitialClusterToken, AdvertisePeerURLs: how.AdvertisePeerURLs}
	who, err := config.Flags(&c).Founders()
	if err != nil {
		return done, err
	}
	before, err := os.ReadDir(how.DataDir)
	if !datadir.Vacant(disk.System, how.DataDir) || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return done, fmt.Errorf("data-dir %q not empty or could not be read: %s must not exist", how.DataDir, filepath.Join(how.DataDir, "member"))
	}
	if _, err := os.Lstat(how.WALDir); how.WALDir != "" && err == nil {
		return done, fmt.Errorf("wal-dir %q exists", how.WALDir)
	}
	made := err != nil
	dir, err := disk.OpenDir(how.DataDir, disk.DirOptions{WALDir: how.WALDir, Anew: true})
	if err != nil {
		return done, err
	}
	defer func() {
		if err = errors.Join(err, dir.Close()); err != nil {
			how.leaveNothing(before)
			if made {
				_ = os.Remove(how.DataDir)
			}
		}
	}()
	if how.State == nil {
		how.State = how.read
	}
	done = Restored{Member: who.Self, Cluster: who.Cluster}
	state := func(b offline.Beginning) (*statemachine.Machine, error) {
		m, err := how.State(b)
		done.Frozen = err == nil && m.Corrupt(0)
		return m, err
	}
	done.Revision, err = boot.Restore(disk.System, dir.Dir, boot.Restoration{
		Who: who, State: state, RevisionBump: how.RevisionBump, Limits: node.Limits{StoreBytes: capacity.ToolBudget()},
	})
	return done, err
}

// leaveNothing removes what an attempt makes, unless it was there before.
func (how *Restoration) leaveNothing(before []os.DirEntry) {
	for _, name := range []string{datadir.MemberName, datadir.FormatName, datadir.LockName} {
		was := slices.ContainsFunc(before, func(b os.DirEntry) bool { return b.Name() == name })
		if name == datadir.MemberName || !was {
			_ = os.RemoveAll(filepath.Join(how.DataDir, name)) // what went wrong before is what matters
		}
	}
	if how.WALDir != "" {
		_ = os.RemoveAll(how.WALDir)
	}
}

// read makes the state of the backup that of the new cluster.
func (how *Restoration) read(begins offline.Beginning) (machine *statemachine.Machine, err error) {
	err = readBackup(how.Path, func(b *offline.Backup) error {
		if !how.SkipHashCheck {
			if err := b.Verify(); err != nil {
				return err
			}
		}
		machine, err = b.State(begins.Change)
		return err
	})
	return machine, err
}
