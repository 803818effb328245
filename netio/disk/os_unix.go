//go:build !windows

package disk

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

func createFile(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
}

func openFile(path string) (*os.File, error) { return os.OpenFile(path, os.O_RDWR, 0) }

// isNoSpace reports whether err means a full disk or an exceeded quota, which the member treats
// alike.
func isNoSpace(err error) bool {
	return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT)
}

// isFDExhausted reports whether the process or the system is out of file descriptors.
func isFDExhausted(err error) bool {
	return errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE)
}

// syncDir makes the directory's entries durable.
func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return &Error{Op: "sync directory", Path: dir, Err: err}
	}
	err = f.Sync()
	_ = f.Close() // read-only, so an error loses nothing
	if err != nil {
		return &Error{Op: "sync directory", Path: dir, Err: err}
	}
	return nil
}

// lockFile takes an exclusive lock, which any exit of the process releases. If another process
// holds it, lockFile returns errLockHeld at once.
func lockFile(f *os.File) error { return flock(f, unix.LOCK_EX) }

// lockFileShared takes a shared lock, which conflicts only with lockFile's.
func lockFileShared(f *os.File) error { return flock(f, unix.LOCK_SH) }

func flock(f *os.File, mode int) error {
	err := unix.Flock(int(f.Fd()), mode|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return errLockHeld
	}
	return err
}

// isPermissive reports whether the mode grants access to other users.
func isPermissive(m os.FileMode) bool { return m.Perm()&0o077 != 0 }
