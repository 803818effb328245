//go:build unix

package bucket

import (
	"io/fs"
	"os"
	"slices"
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
	gid = int(info.Sys().(*syscall.Stat_t).Gid)
	groups, _ := os.Getgroups()
	if mode&0o002 != 0 && os.Geteuid() != 0 && !slices.Contains(groups, gid) {
		gid = os.Getegid() // the members write here as "others": their own group is the shared one
	}
	return gid, shared
}
