package bucket

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"time"
)

const (
	// uploadsDir holds incomplete files.
	uploadsDir = ".uploads"
	// abandonedAfter is how long a file in uploadsDir must be unmodified before it is removed.
	// It may belong to another member.
	abandonedAfter = time.Hour
	// syncBytes is the amount written between fsyncs, which keeps each one short.
	syncBytes = 8 << 20
)

// dirUpload writes a temporary file, and renames it once it is durable.
type dirUpload struct {
	store    *dirStore
	path     string
	file     *os.File // nil until the first flush
	buf      []byte
	unsynced int
}

func (d *dirStore) create(key string) upload { return &dirUpload{store: d, path: d.path(key)} }

func (u *dirUpload) Write(p []byte) (int, error) {
	return bufferedWrite(&u.buf, p, func() int { return chunkBytes }, u.flush)
}

func (u *dirUpload) flush() (err error) {
	d := u.store
	if u.file == nil {
		u.file, err = callFS(d.ctx, d, d.createTemp)
		if err != nil {
			return err
		}
	}
	file, buf := u.file, u.buf
	_, err = callFS(d.ctx, d, func() (int, error) { return file.Write(buf) })
	u.unsynced += len(buf)
	if err == nil && u.unsynced >= syncBytes {
		err = d.do(d.ctx, file.Sync)
		u.unsynced = 0
	}
	return err
}

func (u *dirUpload) commit() error {
	if err := u.flush(); err != nil {
		return err
	}
	return u.store.do(u.store.ctx, func() error {
		if err := errors.Join(u.file.Sync(), u.file.Close()); err != nil {
			return err
		}
		if err := u.store.makeDir(filepath.Dir(u.path)); err != nil {
			return err
		}
		if err := os.Rename(u.file.Name(), u.path); err != nil {
			return err
		}
		return syncDir(filepath.Dir(u.path))
	})
}

func (u *dirUpload) abort() {
	if u.file != nil {
		u.store.cleanUp(func() error { return errors.Join(u.file.Close(), os.Remove(u.file.Name())) })
	}
}

// createTemp creates a file for an upload, and removes abandoned ones in the background.
func (d *dirStore) createTemp() (*os.File, error) {
	dir := d.path(uploadsDir)
	if err := d.makeDir(dir); err != nil {
		return nil, err
	}
	go d.removeAbandoned(dir)
	f, err := os.CreateTemp(dir, "")
	if gid, shared := sharedGroup(dir); shared && err == nil {
		shareWithGroup(f, gid, 0o640)
	}
	return f, err
}

// removeAbandoned removes the files that crashes have left in dir. Only one call runs at a time, as
// one that hangs holds a thread.
func (d *dirStore) removeAbandoned(dir string) {
	if d.sweeping.Swap(true) {
		return
	}
	defer d.sweeping.Store(false)
	entries, _ := d.readUploads(dir) // the next upload retries
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > abandonedAfter {
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}

// shareWithGroup gives a group access to a new file or directory, regardless of the umask. It sets
// no setgid bit, which the systemd unit forbids. Errors are ignored: some file systems have fixed
// owners and modes.
func shareWithGroup(f *os.File, gid int, mode fs.FileMode) {
	if f.Chown(-1, gid) == nil {
		_ = f.Chmod(mode)
	}
}

// mkdir creates a directory that is private unless its parent is shared. A shared one is renamed
// into place last, so that a crash cannot lock the other members out.
func mkdir(dir string) error {
	gid, shared := sharedGroup(filepath.Dir(dir))
	if !shared {
		return os.Mkdir(dir, 0o700)
	}
	tmp, err := os.MkdirTemp(filepath.Dir(dir), ".new")
	if err != nil {
		return err
	}
	defer os.Remove(tmp)
	f, err := os.Open(tmp)
	if err != nil {
		return err
	}
	defer f.Close()
	shareWithGroup(f, gid, 0o770)
	if os.Rename(tmp, dir) != nil { // it exists by now, or directories can't be renamed here
		return os.Mkdir(dir, 0o700)
	}
	return nil
}

// mkdirAllSync durably creates a directory and its parents.
func mkdirAllSync(dir string) error {
	parent := filepath.Dir(dir)
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || parent == dir {
		return err
	}
	if err := mkdirAllSync(parent); err != nil {
		return err
	}
	if err := mkdir(dir); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncDir(parent)
}

func syncDir(dir string) error {
	if runtime.GOOS == "windows" { // Windows cannot fsync directories
		return nil
	}
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
