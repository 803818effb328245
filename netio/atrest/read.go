// Package atrest finds, locks, makes and exchanges the real directories of members that do not run,
// for detcdutl. What is done with their content is node/offline's and node/boot's.
//
// Concurrency: each function blocks, and locks the directories that it works in.
package atrest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/server/capacity"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// newData is what two directories hold. dataDir and walDir are what the user calls them.
func newData(dataDir, walDir string, log, snapshots *disk.FileDisk, logger *zap.Logger) *offline.Data {
	data := boot.Data(disk.System, dataDir, walDir, log.Dir(), snapshots.Dir(), loggerOrNop(logger))
	data.Means = toolResources(os.TempDir())
	data.Log, data.Snapshots = log, snapshots // perhaps they can only be read
	return data
}

// toolResources have a tool keep no more in memory than a member without flags. Values that it finds no
// file for go to a temporary one, on the disk of near.
func toolResources(scratchDir string) offline.Means {
	return offline.Means{
		Limits:  node.Limits{StoreBytes: capacity.ToolBudget()},
		Scratch: func() (port.File, error) { return disk.Scratch(scratchDir) },
	}
}

// loggerOrNop is for those who need not give a logger.
func loggerOrNop(logger *zap.Logger) port.Logger {
	if logger == nil {
		logger = zap.NewNop()
	}
	return logging.NewPort(logger)
}

// withReadOnlyData has look see the data in a directory where no process works. Nothing in it is changed.
func withReadOnlyData(dataDir, walDir string, fn func(*offline.Data) error) error {
	dir, err := disk.OpenReadOnly(dataDir, walDir)
	if err != nil {
		return err
	}
	data := newData(dataDir, walDir, dir.WAL, dir.Snapshots, nil)
	data.Lived = dir.Lived
	return errors.Join(fn(data), dir.Close())
}

// ReadDataDir reads what a data directory holds. certain is that of offline.Read. others are data
// directories of other members: offline.ErrLaterEntries, if one of them has later entries. No process
// may work there, and nothing in it is changed.
func ReadDataDir(dataDir, walDir string, certain bool, others ...string) (held *offline.Held, err error) {
	err = withReadOnlyData(dataDir, walDir, func(d *offline.Data) (err error) {
		held, err = d.Read(certain, boot.OthersAt(disk.System, others))
		return err
	})
	return held, err
}

// ReadToExport is ReadDataDir for who writes all that is there to the directory to. drop is that of
// offline.Held.Whole.
func ReadToExport(dataDir, walDir, destDir string, dropLost bool, others ...string) (held *offline.Held, err error) {
	err = withReadOnlyData(dataDir, walDir, func(d *offline.Data) (err error) {
		d.Means = toolResources(destDir)
		if held, err = d.Read(false, boot.OthersAt(disk.System, others)); err != nil {
			return err
		}
		return held.Whole(dropLost)
	})
	return held, err
}

// ExamineLog examines the log of a data directory, as wal.Examine does. No process may work there, and nothing is changed.
func ExamineLog(dataDir, walDir string, opts wal.Examination) (summary *wal.Summary, err error) {
	err = withReadOnlyData(dataDir, walDir, func(d *offline.Data) (err error) {
		summary, err = d.ExamineLog(opts)
		return err
	})
	return summary, err
}

// Verify reads all of a data directory, as offline.Data.Verify does. No process may work there, and
// nothing is changed.
func Verify(dataDir, walDir string) (v *offline.Verified, err error) {
	err = withReadOnlyData(dataDir, walDir, func(d *offline.Data) (err error) {
		identity, known, identityErr := boot.IdentityIn(disk.System, dataDir)
		v, err = d.Verify(offline.Note{Name: boot.IdentityName, Identity: identity.OfLog(), Known: known, Err: identityErr})
		if err != nil {
			return err
		}
		if verdict := boot.VerdictOn(disk.System, dataDir, d.Log, v.Identity); verdict != nil {
			file := filepath.Join(dataDir, datadir.MemberName, datadir.StaleName)
			v.Damages = append(v.Damages, offline.Damage{File: file, Reason: verdict.Error()})
		}
		return nil
	})
	return v, err
}

// discardThreshold is the size in bytes from which on a value takes more memory than its hashes do.
const discardThreshold = 256

// discardValues is the statemachine.Outside.Write of a state whose values nobody will read.
func discardValues(values []statemachine.Unwritten) ([]statemachine.Piece, error) {
	return slices.Repeat([]statemachine.Piece{{File: 1}}, len(values)), nil
}

// ReadBackup reads the state that a backup holds, or the database of an etcd that does not run, for
// who wants its hashes: its values must not be read. The file is only read.
func ReadBackup(path string) (state *statemachine.View, err error) {
	err = readBackup(path, func(b *offline.Backup) error {
		machine, err := b.State(func(imported *statemachine.Imported) error {
			imported.Auth.TokenKey = []byte("none") // nobody logs in to this state
			imported.Outside = statemachine.Outside{From: discardThreshold, Filed: true, Write: discardValues}
			return nil
		})
		if err == nil {
			state = machine.Published()
		}
		return err
	})
	return state, err
}

// BackupStatus checks a backup, and tells what it holds.
func BackupStatus(path string) (status backup.Status, err error) {
	err = readBackup(path, func(b *offline.Backup) error {
		return b.Read(func(f *backup.File) error {
			status, err = f.Status()
			return err
		})
	})
	return status, err
}

// readBackup opens a backup and has read look at it.
func readBackup(path string, read func(*offline.Backup) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", path)
	}
	if datadir.IsGuard(disk.System, path) {
		return fmt.Errorf("%s has no data: in a detcd data directory, member/snap/db is a "+
			"placeholder that prevents etcd from starting. Take backups with `detcdctl snapshot "+
			"save`", path)
	}
	return read(&offline.Backup{In: f, Size: info.Size(), Path: path})
}
