package disk

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// preallocate reserves blocks. So a full disk is noticed here, and not in the middle of a write. On a file system that can't do that, the
// file becomes a sparse one of that size.
func preallocate(f *os.File, size int64) error {
	err := retryInterrupted(func() error { return unix.Fallocate(int(f.Fd()), 0, 0, size) })
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		return f.Truncate(size)
	}
	return err
}

// syncData uses fdatasync, which does not sync times, but does sync a changed size (fdatasync(2)).
func syncData(f *os.File) error {
	return retryInterrupted(func() error { return unix.Fdatasync(int(f.Fd())) })
}

// uncache drops what the system has in memory of a part of a file, as far as it is on the disk. An error is no matter: the next read then comes from memory.
func uncache(f *os.File, off, n int64) { _ = unix.Fadvise(int(f.Fd()), off, n, unix.FADV_DONTNEED) }

// createUnnamed makes a file that never has a name. Not all file systems can.
func createUnnamed(dir string) (*os.File, error) {
	return os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
}

func retryInterrupted(call func() error) error {
	for {
		if err := call(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
