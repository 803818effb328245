package disk

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// identifyDir includes the time of creation, as a copy that replaces a directory may reuse its
// inode. That time is zero if the file system has none.
func identifyDir(dir string) (string, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", err
	}
	var s unix.Statx_t
	err = unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_INO|unix.STATX_BTIME, &s)
	return fmt.Sprintln(string(boot), s.Dev_major, s.Dev_minor, s.Ino, s.Btime), err
}
