package processtest

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Dialed reports whether the member's process has dialed a connection that this process accepted.
// It works only on Linux, and is slow.
func (m *Member) Dialed(conn net.Conn) bool {
	if !m.IsRunning() {
		return false
	}
	from := fmt.Sprintf(":%04X", conn.RemoteAddr().(*net.TCPAddr).Port)
	to := fmt.Sprintf(":%04X", conn.LocalAddr().(*net.TCPAddr).Port)
	sockets, _ := os.ReadFile("/proc/net/tcp") // on an error nothing matches
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", m.Process().Pid))
	for line := range strings.Lines(string(sockets)) {
		const local, remote, inode = 1, 2, 9
		f := strings.Fields(line)
		if len(f) > inode && strings.HasSuffix(f[local], from) && strings.HasSuffix(f[remote], to) &&
			slices.ContainsFunc(descriptors, func(path string) bool {
				target, _ := os.Readlink(path)
				return target == "socket:["+f[inode]+"]"
			}) {
			return true
		}
	}
	return false
}
