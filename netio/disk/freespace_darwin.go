package disk

import "golang.org/x/sys/unix"

// statfsFreeBytes returns the available bytes. Here the counts are in units of f_bsize.
func statfsFreeBytes(s *unix.Statfs_t) int64 { return int64(s.Bavail) * int64(s.Bsize) }
