// Package offlinedir finds, locks, creates and replaces the data directories of stopped members,
// for detcdutl. Packages node/offline and node/boot process their contents.
//
// Concurrency: each function blocks, and locks the directories that it works in.
package offlinedir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/server/capacity"
	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// newData returns the data on a WAL disk and a snapshot disk. dataDir and walDir are the paths that
// the user gave.
func newData(dataDir, walDir string, log, snapshots *disk.FileDisk, logger *zap.Logger) *offline.Data {
	data := boot.Data(disk.System, dataDir, walDir, log.Dir(), snapshots.Dir(), loggerOrNop(logger))
	data.Resources = toolResources(os.TempDir())
	data.Log, data.Snapshots = log, snapshots // these may be read-only
	return data
}

// toolResources limits a tool to the memory budget of a member with default flags. Values without a
// value file spill to a temporary file on scratchDir's file system.
func toolResources(scratchDir string) offline.Resources {
	return offline.Resources{
		Limits:    core.Limits{StoreBytes: capacity.ToolBudget()},
		Scratch:   func() (port.File, error) { return disk.Scratch(scratchDir) },
		BeginBulk: beginBulk,
	}
}

// beginBulk lets value files compress on all cores. More than maxWorkers would only take memory,
// as one goroutine builds the state.
func beginBulk(files *values.Files) {
	const maxWorkers = 32
	files.BeginBulk(min(runtime.GOMAXPROCS(0), maxWorkers), func(workers int, work func(int)) {
		var others sync.WaitGroup
		for worker := 1; worker < workers; worker++ {
			others.Go(func() { work(worker) })
		}
		work(0)
		others.Wait()
	})
}

// loggerOrNop adapts logger, which may be nil.
func loggerOrNop(logger *zap.Logger) port.Logger {
	if logger == nil {
		logger = zap.NewNop()
	}
	return logging.NewPort(logger)
}

// withReadOnlyData calls fn with the data of a stopped member. Nothing is changed.
func withReadOnlyData(dataDir, walDir string, fn func(*offline.Data) error) error {
	dir, err := disk.OpenReadOnly(dataDir, walDir)
	if err != nil {
		return err
	}
	data := newData(dataDir, walDir, dir.WAL, dir.Snapshots, nil)
	data.HasRun = dir.HasRun
	return errors.Join(fn(data), dir.Close())
}

// ReadDataDir reads the data directory of a stopped member, and changes nothing. With certain, only
// entries known to be committed count (see offline.Read). others are the data directories of other
// members. If one has later entries, the error is offline.ErrLaterEntries.
func ReadDataDir(dataDir, walDir string, certain bool, others ...string) (held *offline.ReadResult, err error) {
	err = withReadOnlyData(dataDir, walDir, func(d *offline.Data) (err error) {
		held, err = d.Read(certain, boot.OtherDataDirs(disk.System, others))
		return err
	})
	return held, err
}

// ReadToExport is ReadDataDir for a full export to destDir. dropLost omits lost values instead of
// failing (see offline.ReadResult.Whole).
func ReadToExport(dataDir, walDir, destDir string, dropLost bool, others ...string) (held *offline.ReadResult, err error) {
	err = withReadOnlyData(dataDir, walDir, func(d *offline.Data) (err error) {
		d.Resources = toolResources(destDir)
		if held, err = d.Read(false, boot.OtherDataDirs(disk.System, others)); err != nil {
			return err
		}
		return held.CheckComplete(dropLost)
	})
	return held, err
}

// ExamineLog runs wal.Examine on the WAL of a stopped member. It changes nothing.
func ExamineLog(dataDir, walDir string, opts wal.Examination) (summary *wal.Summary, err error) {
	err = withReadOnlyData(dataDir, walDir, func(d *offline.Data) (err error) {
		summary, err = d.ExamineLog(opts)
		return err
	})
	return summary, err
}

// Verify runs offline.Data.Verify on the data directory of a stopped member. It changes nothing.
func Verify(dataDir, walDir string) (v *offline.Verified, err error) {
	err = withReadOnlyData(dataDir, walDir, func(d *offline.Data) (err error) {
		identity, known, identityErr := boot.ReadIdentity(disk.System, dataDir)
		v, err = d.Verify(offline.Note{Name: boot.IdentityName, Identity: identity.OfLog(), Known: known, Err: identityErr})
		if err != nil {
			return err
		}
		if verdict := boot.StaleError(disk.System, dataDir, d.Log, v.Identity); verdict != nil {
			file := filepath.Join(dataDir, datadir.MemberName, datadir.StaleName)
			v.Damages = append(v.Damages, offline.Damage{File: file, Reason: verdict.Error()})
		}
		return nil
	})
	return v, err
}

// discardThreshold is the size in bytes at which a value takes more memory than its hashes.
const discardThreshold = 256

// discardValues implements store.External.Write for a state whose values are never read.
func discardValues(values []store.Unwritten) ([]store.Extent, error) {
	return slices.Repeat([]store.Extent{{File: 1}}, len(values)), nil
}

// ReadBackup loads the state of a backup, or of a stopped etcd's database, for hashing. The state's
// values must not be read. The file is not changed.
func ReadBackup(path string) (state *statemachine.View, err error) {
	err = readBackup(path, func(b *offline.Backup) error {
		machine, err := b.State(onlyForReading(
			store.External{From: discardThreshold, FilesAllowed: true, Write: discardValues}))
		if err == nil {
			state = machine.Published()
		}
		return err
	})
	return state, err
}

// BackupStatus checks a backup, and summarizes its contents. Only the SHA-256 reveals a changed
// value, but it is optional: etcd's member/snap/db has none.
func BackupStatus(path string) (status etcddb.Status, err error) {
	err = readBackup(path, func(b *offline.Backup) error {
		return b.Read(func(f *etcddb.File) error {
			if err := verifyBackup(b); err != nil && !errors.Is(err, offline.ErrNoHash) {
				return err
			}
			status, err = f.Status()
			return err
		})
	})
	return status, err
}

// LoadBackup loads the state of a backup for reading, with its large values in outside.
func LoadBackup(
	path string, skipHashCheck bool, outside store.External,
) (machine *statemachine.Machine, err error) {
	err = readBackup(path, func(b *offline.Backup) error {
		return b.Read(func(f *etcddb.File) (err error) {
			if !skipHashCheck {
				if err := verifyBackup(b); err != nil {
					return err
				}
			}
			machine, err = f.Import(onlyForReading(outside))
			return err
		})
	})
	return machine, err
}

// onlyForReading prepares the import of a state that serves no logins.
func onlyForReading(outside store.External) func(*statemachine.Imported) error {
	return func(imported *statemachine.Imported) error {
		imported.Auth.TokenKey = []byte("none")
		imported.External = outside
		return nil
	}
}

func verifyBackup(b *offline.Backup) error {
	err := b.Verify()
	if err != nil && !errors.Is(err, offline.ErrNoHash) {
		return fmt.Errorf("the integrity check failed, so use another copy: %w", err)
	}
	return err
}

// readBackup opens a backup, and passes it to read.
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
