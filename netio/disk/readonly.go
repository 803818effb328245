package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/detcd/detcd/node/storage/datadir"
)

// ReadOnly is a data directory opened for reading. No member can start in it until Close.
type ReadOnly struct {
	WAL, Snapshots *FileDisk
	HasRun         bool // a member has opened its WAL
	locks          []*os.File
}

// OpenReadOnly opens the data directory of a stopped member, or a copy of one. It changes and
// creates nothing, so the disk may be read-only. walDir is as DirOptions.WALDir. Errors are
// ErrLocked, ErrNoDir, those of datadir.Locate, or the file system's.
func OpenReadOnly(path, walDir string) (_ *ReadOnly, err error) {
	for _, dir := range []string{path, filepath.Join(path, datadir.MemberName), walDir} {
		if err := checkIsDir(dir); err != nil {
			return nil, err
		}
	}
	found, err := datadir.Locate(System, path, walDir)
	if err != nil {
		return nil, err
	}
	ro := &ReadOnly{HasRun: found.HasRun, WAL: &FileDisk{dir: found.Log, readOnly: true}, Snapshots: &FileDisk{dir: found.Snapshots, readOnly: true}}
	for _, dir := range []string{path, filepath.Join(path, datadir.MemberName), walDir} {
		if dir == "" {
			continue
		}
		if err := ro.lock(dir); err != nil {
			return nil, errors.Join(err, ro.Close())
		}
	}
	return ro, nil
}

// lock takes a shared lock, which excludes members but not other readers. A copied directory may
// have no lock file; then no member uses it.
func (o *ReadOnly) lock(dir string) error {
	path := filepath.Join(dir, datadir.LockName)
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return &Error{Op: "lock", Path: path, Err: err}
	}
	o.locks = append(o.locks, f)
	if err = lockFileShared(f); errors.Is(err, errLockHeld) {
		return fmt.Errorf("%s: %w: stop the member first. Do not copy its files while it runs: "+
			"such a copy is usually torn (see docs/offline.md#copy-a-running-member)",
			dir, ErrLocked)
	}
	if err != nil {
		return &Error{Op: "lock", Path: path, Err: err}
	}
	return nil
}

// Close lets members start again.
func (o *ReadOnly) Close() error {
	var errs []error
	for _, f := range o.locks {
		errs = append(errs, f.Close())
	}
	o.locks = nil
	return errors.Join(errs...)
}

// OpenShared opens another program's file for reading, with a shared lock. It returns ErrLocked if
// the file is locked exclusively.
func OpenShared(path string) (io.Closer, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, &Error{Op: "open", Path: path, Err: err}
	}
	if err := lockFileShared(f); err != nil {
		_ = f.Close()
		if errors.Is(err, errLockHeld) {
			return nil, fmt.Errorf("%s: %w", path, ErrLocked)
		}
		return nil, &Error{Op: "lock", Path: path, Err: err}
	}
	return f, nil
}
