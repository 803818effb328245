package cluster

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
)

func memoryOf(pid int) (current, peak int64) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0, 0 // it has exited
	}
	s, err := p.NewStatus()
	if err != nil {
		return 0, 0
	}
	return int64(s.RssAnon), int64(s.VmHWM) - int64(s.RssFile)
}

// dialerOf returns the member that dialed conn, or nil if it is gone.
func dialerOf(conn net.Conn, members []*Member) *Member {
	from := fmt.Sprintf(":%04X", conn.RemoteAddr().(*net.TCPAddr).Port)
	to := fmt.Sprintf(":%04X", conn.LocalAddr().(*net.TCPAddr).Port)
	sockets, _ := os.ReadFile("/proc/net/tcp") // on an error nothing matches
	for line := range strings.Lines(string(sockets)) {
		const local, remote, inode = 1, 2, 9
		f := strings.Fields(line)
		if len(f) <= inode || !strings.HasSuffix(f[local], from) ||
			!strings.HasSuffix(f[remote], to) {
			continue
		}
		for _, m := range members {
			if p := m.running(); p != nil && ownsSocket(p.Pid, f[inode]) {
				return m
			}
		}
	}
	return nil
}

func ownsSocket(pid int, inode string) bool {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return false
	}
	open, _ := p.FileDescriptorTargets()
	return slices.Contains(open, "socket:["+inode+"]")
}
