//go:build linux || darwin

package disk

import "golang.org/x/sys/unix"

// freeBytes is the free space of the file system that dir is on, without what is reserved for the superuser.
func freeBytes(dir string) (int64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, err
	}
	return statfsFreeBytes(&s), nil
}
