package disk

import "golang.org/x/sys/unix"

// statfsFreeBytes returns the available bytes. The counts are in units of f_frsize. f_bsize is the
// preferred I/O size, and may be far larger (virtiofs). Old kernels leave f_frsize 0, and count in
// f_bsize.
func statfsFreeBytes(s *unix.Statfs_t) int64 {
	unit := int64(s.Frsize)
	if unit == 0 {
		unit = int64(s.Bsize)
	}
	return int64(s.Bavail) * unit
}
