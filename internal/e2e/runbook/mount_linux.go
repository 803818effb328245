package runbook

import (
	"os"
	"slices"
	"strings"
	"syscall"
)

// Mount makes a directory the mount point of a new disk, with a lost+found.
func (m *Machine) Mount(dir string) {
	if os.Geteuid() != 0 {
		m.site.T.Skip("needs root for mount points")
	}
	disk := m.Path("/disks" + dir)
	m.site.must(os.MkdirAll(disk+"/lost+found", 0o700))
	m.site.must(os.MkdirAll(m.Path(dir), 0o700))
	m.site.must(syscall.Mount(disk, m.Path(dir), "", syscall.MS_BIND, ""))
}

// unmountAll also covers the mounts that runbooks have made.
func (s *Site) unmountAll() {
	mounts, err := os.ReadFile("/proc/self/mounts")
	s.must(err)
	for _, line := range slices.Backward(slices.Collect(strings.Lines(string(mounts)))) {
		if dir := strings.Fields(line)[1]; strings.HasPrefix(dir, s.dir+"/") {
			s.must(syscall.Unmount(dir, syscall.MNT_DETACH))
		}
	}
}
