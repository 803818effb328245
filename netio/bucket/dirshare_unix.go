//go:build unix

package bucket

import (
	"io/fs"
	"os"
	"syscall"
)

// sharedGroup returns the group of a directory that was set up for several users: it is
// group-writable, and either setgid or closed to others. A lax umask alone does not yield that.
func sharedGroup(dir string) (gid int, shared bool) {
	info, err := os.Stat(dir)
	if err != nil {
		return 0, false
	}
	mode := info.Mode()
	shared = mode&0o070 == 0o070 && (mode&fs.ModeSetgid != 0 || mode&0o007 == 0)
	return int(info.Sys().(*syscall.Stat_t).Gid), shared
}
