package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

// openForRemoval opens a file that is about to be removed, and returns its size in bytes. f is nil
// on failure.
func openForRemoval(path string) (f *os.File, size int64) {
	f, err := os.OpenFile(path, os.O_RDWR|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, 0
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		_ = f.Close() // nothing was written to it
		return nil, 0
	}
	return f, info.Size()
}

// isLastReference reports whether a file is unlinked, and open only through f. Only then does the
// kernel grant a write lease (fcntl(2), F_SETLEASE).
func isLastReference(f *os.File) bool {
	var stat unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &stat); err != nil || stat.Nlink > 0 {
		return false
	}
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
	return err == nil
}
