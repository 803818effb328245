package disk

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestFreeOf_CountsInFragments(t *testing.T) {
	for _, c := range []struct {
		s    unix.Statfs_t
		want int64
	}{
		{unix.Statfs_t{Bavail: 262144, Bsize: 1 << 20, Frsize: 4096}, 1 << 30}, // virtiofs
		{unix.Statfs_t{Bavail: 262144, Bsize: 4096, Frsize: 4096}, 1 << 30},
		{unix.Statfs_t{Bavail: 262144, Bsize: 4096}, 1 << 30},
	} {
		if got := statfsFreeBytes(&c.s); got != c.want {
			t.Errorf("%d units of %d, requests of %d: %d bytes, want %d", c.s.Bavail, c.s.Frsize, c.s.Bsize, got, c.want)
		}
	}
}
