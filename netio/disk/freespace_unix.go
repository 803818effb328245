//go:build linux || darwin

package disk

import "golang.org/x/sys/unix"

// freeBytes returns the free space of dir's file system, excluding the superuser's reserve.
func freeBytes(dir string) (int64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, err
	}
	return statfsFreeBytes(&s), nil
}
