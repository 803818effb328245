package certs

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/detcd/detcd/netio/disk"
)

// file is a file to write.
type file struct {
	path    string
	content []byte
	isKey   bool
}

// write makes f durable, and creates its directories with mode 0700.
//
// A public file is replaced atomically. A key is overwritten in place, so that it keeps the owner
// and mode that let a server read it. A rename would gain nothing: a new key is useless until its
// certificate follows, and the next update replaces a pair that does not match.
func (f file) write() error {
	if old, err := os.ReadFile(f.path); err == nil && bytes.Equal(old, f.content) {
		return nil
	}
	dir := filepath.Dir(f.path)
	if err := syncDir(dir); err != nil {
		return err
	}
	path := f.path
	if !f.isKey {
		path = filepath.Join(dir, ".tmp")
	}
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = out.Write(f.content)
	if !f.isKey {
		err = errors.Join(err, out.Chmod(0o644)) // whatever the umask
	}
	if err := errors.Join(err, out.Sync(), out.Close()); err != nil {
		return err
	}
	if f.isKey {
		return syncDir(dir)
	}
	return rename(path, f.path)
}

// rename renames durably within one directory.
func rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return syncDir(filepath.Dir(to))
}

// syncDir creates dir if it is missing, and makes its entries durable.
func syncDir(dir string) error {
	d, err := disk.Open(dir, disk.Options{})
	if err != nil {
		return err
	}
	return d.SyncDir()
}

// exists is also true if path cannot be examined, so that the error is not taken for absence.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// readText reads a file that an editor may have saved with a byte order mark.
func readText(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	return bytes.TrimPrefix(text, []byte("\ufeff")), err
}
