package pressure

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// newCgroup creates a cgroup with the memory limit, below that of this process. It returns "" if it
// cannot: that requires Linux, and root or a delegated group.
func newCgroup() string {
	own, _ := os.ReadFile("/proc/self/cgroup")
	for line := range strings.Lines(string(own)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		root, file, swap, swapLimit := "/sys/fs/cgroup", "memory.max", "memory.swap.max", 0
		switch {
		case len(fields) < 3:
			continue
		case fields[1] == "memory": // version 1
			root += "/memory"
			file, swap, swapLimit = "memory.limit_in_bytes", "memory.memsw.limit_in_bytes", memoryLimit
		case fields[1] != "":
			continue
		}
		parent := filepath.Join(root, fields[2])
		if _, err := os.Stat(filepath.Join(parent, "cgroup.procs")); err != nil {
			continue
		}
		dir, err := os.MkdirTemp(parent, "detcd-torture-")
		if err != nil {
			continue
		}
		if os.WriteFile(filepath.Join(dir, file), []byte(strconv.Itoa(memoryLimit)), 0) == nil {
			// The file is absent without swap accounting.
			_ = os.WriteFile(filepath.Join(dir, swap), []byte(strconv.Itoa(swapLimit)), 0)
			return dir
		}
		_ = os.Remove(dir)
	}
	return ""
}
