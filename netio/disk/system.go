package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
)

// System is the OS file system, for packages datadir and boot.
var System system

type system struct{}

var _ datadir.Files = System

// Tests replace these to interrupt an operation.
var (
	renameTmpFile = os.Rename // for Write
	removePath    = os.Remove
	renamePath    = os.Rename // for Move
	swap          = swapNames
)

// List implements datadir.Files.
func (system) List(dir string) (list []datadir.Entry, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, &Error{Op: "list", Path: dir, Err: err}
	}
	for _, e := range entries {
		list = append(list, datadir.Entry{Name: e.Name(), Dir: e.IsDir()})
	}
	return list, nil
}

// Exists implements datadir.Files.
func (system) Exists(path string) bool { return exists(path) }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Size implements datadir.Files.
func (system) Size(path string) (int64, error) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, &Error{Op: "stat", Path: path, Err: err}
	}
	return info.Size(), nil
}

// Read implements datadir.Files.
func (system) Read(path string) (string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", &Error{Op: "read", Path: path, Err: err}
	}
	return string(text), nil
}

// Write implements datadir.Files.
func (system) Write(path, text string) error {
	tmp, err := os.OpenFile(path+".tmp", os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return &Error{Op: "create", Path: path, Err: err}
	}
	_, err = tmp.WriteString(text)
	if err == nil {
		err = tmp.Sync()
	}
	if closeErr := tmp.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = renameTmpFile(path+".tmp", path)
	}
	if err != nil {
		return &Error{Op: "write", Path: path, Err: err}
	}
	return syncDir(filepath.Dir(path))
}

// MakeDir implements datadir.Files. New directories have mode 0700.
func (system) MakeDir(dir string) error { return makeDirs(dir) }

// Move implements datadir.Files.
func (system) Move(from, to string) error {
	if err := makeDirs(filepath.Dir(to)); err != nil {
		return err
	}
	if err := renamePath(from, to); err != nil {
		return &Error{Op: "move to " + to, Path: from, Err: err}
	}
	return errors.Join(syncDir(filepath.Dir(to)), syncDir(filepath.Dir(from)))
}

// Swap implements datadir.Files. It is unsupported on Windows, on NFS and across mount points.
func (system) Swap(a, b string) error {
	if err := swap(a, b); err != nil {
		if errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.EXDEV) {
			err = fmt.Errorf("%w (%w)", errors.ErrUnsupported, err)
		}
		return &Error{Op: "atomically swap with " + a, Path: b, Err: err}
	}
	return errors.Join(syncDir(filepath.Dir(a)), syncDir(filepath.Dir(b)))
}

// Remove implements datadir.Files.
func (system) Remove(path string) error {
	if err := removePath(path); err != nil {
		return &Error{Op: "remove", Path: path, Err: err}
	}
	return syncDir(filepath.Dir(path))
}

// RemoveAll implements datadir.Files.
func (system) RemoveAll(path string) error {
	if err := os.RemoveAll(path); err != nil {
		return &Error{Op: "remove", Path: path, Err: err}
	}
	return nil
}

// Disk implements boot.FileSystem.
func (system) Disk(dir string) port.Disk { return &FileDisk{dir: dir} }

// Unreadable implements boot.FileSystem. It reports whether err is a failed read, as of a bad
// sector.
func (system) Unreadable(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.Op == "read" && !errors.Is(err, port.ErrNotExist)
}
