package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/detcd/detcd/node/datadir"
)

// What lies where in a data directory, and what is refused there, is package datadir's. Here are its
// locks and its files.

// Errors of OpenDir, told apart with errors.Is.
var (
	// ErrLocked: another process works in the directory.
	ErrLocked = errors.New("the directory is in use by another process")
	// ErrNoDir: a path that should be a directory is none. Nothing was touched.
	ErrNoDir = errors.New("not a directory")

	errLockHeld = errors.New("lock held")
)

// DirOptions of a data directory.
type DirOptions struct {
	// WALDir is a directory for the WAL alone, on another disk for instance. Empty: inside the data directory.
	WALDir string
	// ObserveWALSync and ObserveSnapshotSync are told how long each File.Sync took. Nil: nobody is.
	ObserveWALSync, ObserveSnapshotSync func(time.Duration)
	// ObserveShortage is that of Options.
	ObserveShortage func(path string, err error)
	// NoSync leaves out all syncs of the log and the snapshots.
	NoSync bool
	// Anew is datadir.Options'.
	Anew bool
}

// Dir is an open data directory, locked until Close or the end of the process.
type Dir struct {
	*datadir.Dir
	wal, snapshots *FileDisk
	locks          []*os.File
	monitored      []datadir.Place // see Keep
	warnings       []string
}

// OpenDir opens the data directory at path and locks it. If there is none, it makes one (0700). Errors: ErrLocked,
// ErrNoDir, those of datadir.Open, or the file system's.
func OpenDir(path string, o DirOptions) (*Dir, error) {
	member := filepath.Join(path, datadir.MemberName)
	for _, dir := range []string{path, member, o.WALDir} {
		if err := checkIsDir(dir); err != nil {
			return nil, err
		}
	}
	d := &Dir{}
	opts := datadir.Options{WALDir: o.WALDir, Anew: o.Anew, Unlock: d.unlock,
		Lock: func(dir string) error { return d.lock(dir, dir != member) },
	}
	var err error
	if o.WALDir != "" {
		if opts.WALPath, err = filepath.Abs(o.WALDir); err != nil {
			return nil, err
		}
	}
	if d.Dir, err = datadir.Open(System, path, opts); err != nil {
		return nil, err
	}
	d.wal = &FileDisk{dir: d.LogPath(), noSync: o.NoSync, observeSync: o.ObserveWALSync, observeShortage: o.ObserveShortage}
	d.wal.fixedSizes = true
	d.snapshots = &FileDisk{dir: d.SnapshotPath(), noSync: o.NoSync, observeSync: o.ObserveSnapshotSync, observeShortage: o.ObserveShortage}
	return d, nil
}

// WAL returns the WAL's files.
func (d *Dir) WAL() *FileDisk { return d.wal }

// Snapshots returns the snapshots' files.
func (d *Dir) Snapshots() *FileDisk { return d.snapshots }

// Warnings returns lines for the log: what is odd about the directory, but no reason to refuse it.
func (d *Dir) Warnings() []string { return d.warnings }

// Close gives the lock back. Files of the directory must be closed by then. Where they are astray,
// what waits for them fails.
func (d *Dir) Close() error { return d.BeginClose()() }

// closingLocks has a channel for each lock file between BeginClose and its finish, which closes it.
var closingLocks sync.Map

// closingLockTimeout is how long OpenDir waits for such a lock.
const closingLockTimeout = 10 * time.Second

// BeginClose is Close for a directory in which something may still be written. The lock stays until
// finish is called. Meanwhile an OpenDir of this process waits.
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
	d.locks, d.warnings = nil, nil
	return errors.Join(errs...)
}

// lock locks the directory dir. Unless it lies within one that was looked at, it also looks at its
// permissions.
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

// checkIsDir refuses a path that is there, but is no directory: a file, or a link to nothing.
func checkIsDir(dir string) error {
	if dir == "" {
		return nil
	}
	info, err := os.Stat(dir)
	switch {
	case err == nil && !info.IsDir():
		return fmt.Errorf("%s: %w but a file; give a directory, or a path where one can be made", dir, ErrNoDir)
	case err == nil || !errors.Is(err, fs.ErrNotExist):
		return nil // the code that uses the path says what is wrong
	}
	if target, err := os.Readlink(dir); err == nil {
		return fmt.Errorf("%s: %w but a link to %s, which does not exist; mount its disk, create "+
			"that directory, or fix the link", dir, ErrNoDir, target)
	}
	return nil
}

// MakeDir is datadir.Make.
func MakeDir(path string, write func(*Dir) error) error {
	return datadir.Make(System, path, func(path string) (*Dir, error) { return OpenDir(path, DirOptions{}) }, write)
}
