package capacity

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/detcd/detcd/node/space"
)

const unbounded = space.Unbounded

// memoryLimits are how much memory the process may take.
type memoryLimits struct {
	// Limit is the lowest of all. The member stays below it.
	space.Limit
	// hard is the one beyond which the process ends. Beyond others it goes on, slowly.
	hard space.Limit
}

// systemLimits are the limits that a process is given, in bytes, or unbounded.
type systemLimits struct {
	cgroupMax, cgroupHigh int64 // the system kills it beyond the first, and slows it beyond the second
	goMemLimit            int64 // GOMEMLIMIT
	installed             int64 // what the machine has; 0: unknown
}

// initialGoLimit is GOMEMLIMIT, as it was before a member has set Go's limit itself.
var initialGoLimit = sync.OnceValue(func() int64 { return debug.SetMemoryLimit(-1) })

// readSystemLimits reads the limits, of which those of a container may change at any time. root is that of
// the file system.
func readSystemLimits(root string) systemLimits {
	s := systemLimits{goMemLimit: initialGoLimit(), installed: installedMemory()}
	s.cgroupMax, s.cgroupHigh = cgroupLimits(root)
	return s
}

// effective says which limits count. What was asked for (--memory-limit) counts alone.
func (s systemLimits) effective(configured int64) memoryLimits {
	const container, advice = "container memory limit", "a higher container memory limit"
	b := memoryLimits{hard: space.Limit{Bytes: s.cgroupMax, By: container, More: advice}}
	soft := []space.Limit{
		{Bytes: s.cgroupHigh, By: container + ", memory.high", More: advice},
		{Bytes: s.goMemLimit, By: "GOMEMLIMIT", More: "a higher GOMEMLIMIT, if the memory is available"},
	}
	switch {
	case configured > 0:
		b.hard, soft = space.Limit{Bytes: configured, By: "--memory-limit", More: "a higher --memory-limit, if the memory is available"}, nil
	case configured < 0:
		b.hard, soft = space.Limit{Bytes: unbounded}, nil
	}
	b.Limit = b.hard
	for _, o := range soft {
		if o.Bytes < b.Bytes {
			b.Limit = o
		}
	}
	if b.Bytes != unbounded && s.installed > 0 && s.installed < b.Bytes {
		b.Limit = space.Limit{Bytes: s.installed, By: "total system memory", More: "a larger machine"}
	}
	return b
}

// cgroupLimits are the least limits of the control groups that the process is in. Within a container
// the groups' root is the container's own.
func cgroupLimits(root string) (hard, high int64) {
	hard, high = unbounded, unbounded
	groups, _ := os.ReadFile(filepath.Join(root, "proc/self/cgroup")) // without it there are none
	for line := range strings.Lines(string(groups)) {
		// A line is NUMBER:CONTROLLERS:PATH. Version 2 has number 0 and no controllers.
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) != 3 {
			continue
		}
		for path := filepath.Clean("/" + fields[2]); ; path = filepath.Dir(path) {
			if fields[1] == "" {
				dir := filepath.Join(root, "sys/fs/cgroup", path)
				hard, high = min(hard, readCgroupLimit(dir, "memory.max", "")), min(high, readCgroupLimit(dir, "memory.high", ""))
			} else if slices.Contains(strings.Split(fields[1], ","), "memory") { // they may be mounted together
				// Only memory.stat tells of groups above that the container can't see.
				dir := filepath.Join(root, "sys/fs/cgroup/memory", path)
				hard = min(hard, readCgroupLimit(dir, "memory.limit_in_bytes", ""),
					readCgroupLimit(dir, "memory.stat", "hierarchical_memory_limit "))
			}
			if path == filepath.Dir(path) {
				break
			}
		}
	}
	return hard, high
}

// readCgroupLimit reads the number in a file's line that begins with a label.
func readCgroupLimit(dir, file, label string) int64 {
	text, _ := os.ReadFile(filepath.Join(dir, file)) // without it there is no limit
	for line := range strings.Lines(string(text)) {
		number, found := strings.CutPrefix(line, label)
		n, err := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
		if found && err == nil && n > 0 && n <= 1<<60 { // version 1 says more where there is none
			return n
		}
	}
	return unbounded
}
