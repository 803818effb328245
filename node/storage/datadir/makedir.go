package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
)

// Make atomically creates a member's data directory. open opens a directory, and write fills it.
// path must not contain a member yet. Other files there, such as lost+found, are kept.
func Make[D Opened](base Files, path string, open func(path string) (D, error), write func(D) error) (err error) {
	fsys := files{base}
	if !Vacant(fsys, path) {
		return fmt.Errorf("create a data directory at %s: %w", path, fs.ErrExist)
	}
	created := !fsys.Exists(path)
	if err := fsys.MakeDir(path); err != nil {
		return err
	}
	// Stage within path, which may be a mount point, so that member/ can be moved atomically.
	tmp, member := filepath.Join(path, MemberName+".part"), filepath.Join(path, MemberName)
	defer func() {
		err = errors.Join(err, fsys.RemoveAll(tmp))
		if err != nil && created {
			err = errors.Join(err, fsys.RemoveAll(path))
		}
	}()
	if err := fsys.RemoveAll(tmp); err != nil {
		return err
	}
	d, err := open(tmp)
	if err != nil {
		return err
	}
	if err = write(d); err == nil {
		err = d.Opened()
	}
	if err = errors.Join(err, d.Close()); err != nil {
		return err
	}
	if err := fsys.RemoveAll(member); err != nil { // it is vacant
		return err
	}
	if err := fsys.Move(filepath.Join(tmp, MemberName), member); err != nil {
		return err
	}
	if d, err = open(path); err != nil { // updates the files beside member/
		return err
	}
	return d.Close()
}

// Opened is an open data directory, such as a wrapper of Dir.
type Opened interface {
	Opened() error
	Close() error
}
