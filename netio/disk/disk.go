// Package disk stores a member's files on the OS file system. It implements port.Disk for one
// directory, and opens and locks whole data directories.
//
// The callers (node's WAL and snapshots) define the files' contents, and handle errors. A failed
// write or sync is never retried, as the disk's contents are then unknown.
//
// Concurrency: a FileDisk and a Dir are safe for concurrent use. A file is for one goroutine at a
// time, its lane, except for ReadAt.
package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"time"

	"github.com/detcd/detcd/node/port"
)

// FileDisk implements port.Disk on one directory.
type FileDisk struct {
	dir         string
	readOnly    bool // see ReadOnly
	noSync      bool // see DirOptions
	fixedSizes  bool // its files are WAL segments: see truncated.go
	observeSync func(time.Duration)
	onWait      func(path string, err error)
	remover     remover
	monitor     dirMonitor
}

var _ port.Disk = (*FileDisk)(nil)

// Options configures a FileDisk.
type Options struct {
	// ObserveSync, if not nil, receives the duration of each File.Sync, on the syncing goroutine.
	ObserveSync func(time.Duration)
	// ObserveShortage, if not nil, is called once whenever an operation starts to wait: for a free
	// file descriptor or, with ErrFilesMissing, for files that are out of place.
	ObserveShortage func(path string, err error)
}

// Open returns the disk for dir, which it creates durably (0700) if needed. (A data directory's
// disks create theirs with the first file.)
func Open(dir string, o Options) (*FileDisk, error) {
	if err := makeDirs(dir); err != nil {
		return nil, err
	}
	return &FileDisk{dir: dir, observeSync: o.ObserveSync, onWait: o.ObserveShortage}, nil
}

// Dir returns the directory's path.
func (d *FileDisk) Dir() string { return d.dir }

// Create implements port.Disk. If the file system supports it, the file's blocks are preallocated,
// so writes within size cannot run out of space.
func (d *FileDisk) Create(name string, size int64) (port.File, error) {
	path := d.path(name)
	if d.readOnly {
		return nil, &Error{Op: "create", Path: path, Err: errReadOnly}
	}
	if err := d.waitForDir(); err != nil {
		return nil, err
	}
	create := func() (*os.File, error) { return createFile(path) }
	f, err := openWithRetry(d, path, create)
	if errors.Is(err, fs.ErrNotExist) {
		if err := makeDirs(d.dir); err != nil {
			return nil, err
		}
		f, err = openWithRetry(d, path, create)
	}
	if err != nil {
		return nil, &Error{Op: "create", Path: path, Err: err}
	}
	if size > 0 {
		err := preallocate(f, size)
		if isNoSpace(err) {
			freed := d.remover.wait()
			if freed {
				err = preallocate(f, size)
			}
		}
		if err != nil {
			// Do not leave a partial file with this name on the full disk.
			_ = f.Close()
			_ = os.Remove(path)
			return nil, &Error{Op: "preallocate", Path: path, Err: err}
		}
	}
	return d.track(&file{f: f, path: path, observeSync: d.observeSync, preallocated: size}), nil
}

// Open implements port.Disk. It does not wait for a missing or replaced directory, as that would
// block client reads.
func (d *FileDisk) Open(name string) (port.File, error) {
	path := d.path(name)
	open := openFile
	if d.readOnly {
		open = os.Open
	} else if _, dirErr := d.monitor.check(); dirErr != nil {
		open = func(string) (*os.File, error) { return d.monitor.openMoved(name, dirErr) }
	}
	f, err := openWithRetry(d, path, func() (*os.File, error) { return open(path) })
	if err != nil {
		return nil, &Error{Op: "open", Path: path, Err: err}
	}
	return d.track(&file{f: f, path: path, observeSync: d.observeSync}), nil
}

// Rename implements port.Disk.
func (d *FileDisk) Rename(from, to string) error {
	path, target := d.path(from), d.path(to)
	if d.readOnly {
		return &Error{Op: "rename", Path: path, Err: errReadOnly}
	}
	if err := d.waitForDir(); err != nil {
		return err
	}
	if err := os.Rename(path, target); err != nil {
		return &Error{Op: "rename", Path: path, Err: err}
	}
	return nil
}

// Remove implements port.Disk.
func (d *FileDisk) Remove(name string) error {
	path := d.path(name)
	if d.readOnly {
		return &Error{Op: "remove", Path: path, Err: errReadOnly}
	}
	if err := d.waitForDir(); err != nil {
		return err
	}
	if err := d.remover.remove(path); err != nil {
		return &Error{Op: "remove", Path: path, Err: err}
	}
	return nil
}

// List implements port.Disk. It omits directories, such as lost+found.
func (d *FileDisk) List() ([]string, error) {
	if err := d.waitForDir(); err != nil {
		return nil, err
	}
	entries, err := openWithRetry(d, d.dir, func() ([]os.DirEntry, error) { return os.ReadDir(d.dir) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // the directory is created with the first file
	}
	if err != nil {
		return nil, &Error{Op: "list", Path: d.dir, Err: err}
	}
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		if !e.IsDir() {
			names = append(names, e.Name())
		}
	}
	sort.Strings(names)
	return names, nil
}

// SyncDir implements port.Disk.
func (d *FileDisk) SyncDir() error {
	if err := d.waitForDir(); err != nil || d.noSync {
		return err
	}
	return d.retryOnFDExhaustion(d.dir, func() error { return syncDir(d.dir) })
}

// FreeSpace implements port.Disk. It returns the free space available to this user, including that
// of removed files which are still being freed.
func (d *FileDisk) FreeSpace() (int64, error) {
	bytes, err := freeBytes(d.dir)
	if err != nil {
		return 0, &Error{Op: "measure the free space of", Path: d.dir, Err: err}
	}
	return bytes + d.remover.pendingBytes.Load(), nil
}

// path panics unless name is a plain file name. Names come from the program, never from outside.
func (d *FileDisk) path(name string) string {
	if name == "" || name == "." || name == ".." || strings.ContainsAny(name, `/\`) {
		panic(fmt.Sprintf("disk: %q is not a plain file name", name))
	}
	return filepath.Join(d.dir, name)
}

// makeDirs creates dir and its missing ancestors. It syncs the parent of each: a directory lost in
// a power failure takes its synced files with it.
func makeDirs(dir string) error {
	info, err := os.Stat(dir)
	if err == nil {
		if !info.IsDir() {
			return &Error{Op: "open directory", Path: dir, Err: errNotDir}
		}
		return nil
	}
	if !os.IsNotExist(err) {
		return &Error{Op: "open directory", Path: dir, Err: err}
	}
	parent := filepath.Dir(dir)
	if parent != dir {
		if err := makeDirs(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !os.IsExist(err) {
		return &Error{Op: "create directory", Path: dir, Err: err}
	}
	return syncDir(parent)
}
