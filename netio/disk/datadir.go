package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/detcd/detcd/node/storage/datadir"
)

// Package datadir defines and validates the layout of a data directory. This file adds its locks
// and file access.

// Errors of OpenDir, for use with errors.Is.
var (
	// ErrLocked means that another process is using the directory.
	ErrLocked = errors.New("the directory is in use by another process")
	// ErrNoDir means that a path is not a directory. Nothing was changed.
	ErrNoDir = errors.New("not a directory")

	errLockHeld = errors.New("lock held")
)

// DirOptions configures a data directory.
type DirOptions struct {
	// WALDir is a dedicated WAL directory, for instance on another disk. If empty, the WAL is in
	// the data directory.
	WALDir string
	// ObserveWALSync and ObserveSnapshotSync, if not nil, receive the duration of each File.Sync.
	ObserveWALSync, ObserveSnapshotSync func(time.Duration)
	// ObserveShortage is as in Options.
	ObserveShortage func(path string, err error)
	// NoSync skips all syncs of the WAL and snapshots.
	NoSync bool
	// IgnoreFormerMember ignores a former member's files beside member/: see datadir.Options.
	IgnoreFormerMember bool
}

// Dir is an open data directory, locked until Close or the end of the process.
type Dir struct {
	*datadir.Dir
	wal, snapshots *FileDisk
	locks          []*os.File
	monitored      []datadir.DirHandle // see StartMonitoring
	warnings       []string
}

// OpenDir opens and locks the data directory at path, creating it (0700) if needed. Errors are
// ErrLocked, ErrNoDir, those of datadir.Open, or the file system's.
func OpenDir(path string, o DirOptions) (*Dir, error) {
	member := filepath.Join(path, datadir.MemberName)
	for _, dir := range []string{path, member, o.WALDir} {
		if err := checkIsDir(dir); err != nil {
			return nil, err
		}
	}
	d := &Dir{}
	opts := datadir.Options{WALDir: o.WALDir, IgnoreOldFiles: o.IgnoreFormerMember,
		Unlock: d.unlock,
		Lock:   func(dir string) error { return d.lock(dir, dir != member) },
	}
	var err error
	if o.WALDir != "" {
		opts.WALPath, err = filepath.Abs(o.WALDir)
		if err != nil {
			return nil, err
		}
	}
	d.Dir, err = datadir.Open(System, path, opts)
	if err != nil {
		return nil, err
	}
	d.wal = &FileDisk{dir: d.LogPath(), noSync: o.NoSync, observeSync: o.ObserveWALSync, onWait: o.ObserveShortage}
	d.wal.fixedSizes = true
	d.snapshots = &FileDisk{dir: d.SnapshotPath(), noSync: o.NoSync, observeSync: o.ObserveSnapshotSync, onWait: o.ObserveShortage}
	return d, nil
}

// WAL returns the WAL's files.
func (d *Dir) WAL() *FileDisk { return d.wal }

// Snapshots returns the snapshot files.
func (d *Dir) Snapshots() *FileDisk { return d.snapshots }

// Warnings returns log messages about problems that do not prevent using the directory.
func (d *Dir) Warnings() []string { return d.warnings }

// Close releases the lock. The directory's files must be closed first. Operations that wait for a
// missing or replaced directory fail.
func (d *Dir) Close() error { return d.BeginClose()() }

// closingLocks maps each lock file between BeginClose and its finish to a channel, which finish
// closes.
var closingLocks sync.Map

// closingLockTimeout is how long OpenDir waits for such a lock.
const closingLockTimeout = 10 * time.Second

// BeginClose is like Close, for a directory that may still have writes in flight. The lock is held
// until finish is called. Meanwhile, OpenDir in this process waits.
func (d *Dir) BeginClose() (finish func() error) {
	d.stopMonitoring()
	locks, done := d.locks, make(chan struct{})
	for _, l := range locks {
		closingLocks.Store(l.Name(), done)
	}
	return func() error {
		err := d.unlock()
		for _, l := range locks {
			closingLocks.CompareAndDelete(l.Name(), done)
		}
		close(done)
		return err
	}
}

func (d *Dir) unlock() error {
	var errs []error
	for _, l := range d.locks {
		errs = append(errs, l.Close())
	}
	d.locks = nil
	d.warnings = nil
	return errors.Join(errs...)
}

// lock locks dir. With checkPerms, it also warns if other users have access.
func (d *Dir) lock(dir string, checkPerms bool) error {
	path := filepath.Join(dir, datadir.LockName)
	if done, ok := closingLocks.Load(path); ok {
		select {
		case <-done.(chan struct{}):
		case <-time.After(closingLockTimeout):
			return fmt.Errorf("%s: a closed member still has pending disk I/O: retry later", dir)
		}
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return &Error{Op: "lock", Path: path, Err: err}
	}
	if err := lockFile(f); err != nil {
		_ = f.Close()
		if errors.Is(err, errLockHeld) {
			return fmt.Errorf("%s: %w", dir, ErrLocked)
		}
		return &Error{Op: "lock", Path: path, Err: err}
	}
	d.locks = append(d.locks, f)
	if info, err := os.Stat(dir); err == nil && checkPerms && isPermissive(info.Mode()) {
		d.warnings = append(d.warnings, fmt.Sprintf("%s has permissions %04o; 0700 is recommended, others can read the data",
			dir, info.Mode().Perm()))
	}
	return nil
}

// checkIsDir returns ErrNoDir if dir is a file or a dangling link.
func checkIsDir(dir string) error {
	if dir == "" {
		return nil
	}
	info, err := os.Stat(dir)
	switch {
	case err == nil && !info.IsDir():
		return fmt.Errorf("%s: %w but a file; give a directory, or a path where one can be made", dir, ErrNoDir)
	case err == nil || !errors.Is(err, fs.ErrNotExist):
		return nil // later use of the path reports any error
	}
	if target, err := os.Readlink(dir); err == nil {
		return fmt.Errorf("%s: %w but a link to %s, which does not exist; mount its disk, create "+
			"that directory, or fix the link", dir, ErrNoDir, target)
	}
	return nil
}

// MakeDir calls datadir.Make on the real file system.
func MakeDir(path string, write func(*Dir) error) error {
	return datadir.Make(System, path, func(path string) (*Dir, error) { return OpenDir(path, DirOptions{}) }, write)
}

// EmbeddedDir returns the data directory for package embed's Dir, and whether dir has a second
// member. The subdirectory has priority: earlier releases always used it, so it has their writes.
func EmbeddedDir(dir string) (dataDir string, hidesData bool) {
	nested := filepath.Join(dir, datadir.NestedName)
	inDir := datadir.HoldsMember(System, dir)
	if inDir && !datadir.HoldsMember(System, nested) {
		return dir, false
	}
	return nested, inDir
}
