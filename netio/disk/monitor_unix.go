//go:build linux || darwin

package disk

import (
	"cmp"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// unlinked reports whether an open file has been deleted.
func unlinked(f *os.File) bool {
	info, err := f.Stat()
	if err != nil {
		return false
	}
	s, ok := info.Sys().(*syscall.Stat_t)
	return ok && s.Nlink == 0
}

// openAt is openFile relative to an open directory.
func openAt(dir *os.File, name string) (*os.File, error) {
	raw, err := dir.SyscallConn()
	if err != nil {
		return nil, err
	}
	var fd int
	open := func(dir uintptr) { fd, err = unix.Openat(int(dir), name, unix.O_RDWR|unix.O_CLOEXEC, 0) }
	if controlErr := raw.Control(open); controlErr != nil || err != nil {
		return nil, cmp.Or(controlErr, err)
	}
	return os.NewFile(uintptr(fd), filepath.Join(dir.Name(), name)), nil
}
