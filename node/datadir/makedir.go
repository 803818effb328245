package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
)

// Make makes the data directory of a member, which appears as a whole or not at all. open opens one.
// write writes the member's data. There must be no member at path yet. What else lies there stays,
// such as lost+found.
func Make[D Opened](base Files, path string, open func(path string) (D, error), write func(D) error) (err error) {
	fsys := files{base}
	if !Vacant(fsys, path) {
		return fmt.Errorf("create a data directory at %s: %w", path, fs.ErrExist)
	}
	created := !fsys.Exists(path)
	if err := fsys.MakeDir(path); err != nil {
		return err
	}
	// It is made within path, as that may be a disk of its own. Its member/ is moved in one step.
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
	if d, err = open(path); err != nil { // puts in order what lies beside member/
		return err
	}
	return d.Close()
}

// Opened is an open data directory of somebody who has more than a Dir.
type Opened interface {
	Opened() error
	Close() error
}
