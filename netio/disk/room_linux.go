package disk

import "golang.org/x/sys/unix"

// statfsFreeBytes is what statfs says is free. The counts are in units of f_frsize. f_bsize is the best size
// of a request, and may be far larger (virtiofs). Old kernels leave f_frsize 0, and then both are
// the same.
func statfsFreeBytes(s *unix.Statfs_t) int64 {
	unit := int64(s.Frsize)
	if unit == 0 {
		unit = int64(s.Bsize)
	}
	return int64(s.Bavail) * unit
}
