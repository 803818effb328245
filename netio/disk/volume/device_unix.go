//go:build linux || darwin

package volume

import "golang.org/x/sys/unix"

func device(dir string) (id uint64, ok bool) {
	var s unix.Stat_t
	if err := unix.Stat(dir, &s); err != nil {
		return 0, false
	}
	return uint64(s.Dev), true
}
