package capacity

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/detcd/detcd/node/space"
)

const unbounded = space.Unbounded

// memoryLimits are the process's effective memory limits.
type memoryLimits struct {
	// Limit is the lowest limit. The member stays below it.
	space.Limit
	// hard is the limit at which the process is killed. The others only slow it down.
	hard space.Limit
}

// systemLimits are the limits from the process's environment, in bytes, or unbounded.
type systemLimits struct {
	cgroupMax, cgroupHigh int64 // the cgroup's OOM-kill and throttling limits
	installed             int64 // physical memory; 0 if unknown
}

// readSystemLimits reads the current limits; a container's may change at any time. root is the file
// system's root.
func readSystemLimits(root string) systemLimits {
	s := systemLimits{installed: installedMemory()}
	s.cgroupMax, s.cgroupHigh = cgroupLimits(root)
	return s
}

// effective returns the limits that apply. A configured limit (--memory-limit) overrides the
// cgroup's.
func (s systemLimits) effective(configured int64) memoryLimits {
	const container, advice = "container memory limit", "a higher container memory limit"
	limits := memoryLimits{hard: space.Limit{Bytes: s.cgroupMax, By: container, More: advice}}
	switch {
	case configured > 0:
		limits.hard = space.Limit{Bytes: configured, By: "--memory-limit", More: "a higher --memory-limit, if the memory is available"}
	case configured < 0:
		limits.hard = space.Limit{Bytes: unbounded}
	}
	limits.Limit = limits.hard
	if configured == 0 && s.cgroupHigh < limits.Bytes {
		limits.Limit = space.Limit{Bytes: s.cgroupHigh, By: container + ", memory.high",
			More: advice}
	}
	if limits.Bytes != unbounded && s.installed > 0 && s.installed < limits.Bytes {
		limits.Limit = space.Limit{Bytes: s.installed, By: "total system memory", More: "a larger machine"}
	}
	return limits
}

// cgroupLimits returns the lowest limits of the process's cgroups. In a container, the root cgroup
// is the container's own.
func cgroupLimits(root string) (hard, high int64) {
	hard, high = unbounded, unbounded
	groups, _ := os.ReadFile(filepath.Join(root, "proc/self/cgroup")) // if missing, no cgroups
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
			} else if slices.Contains(strings.Split(fields[1], ","), "memory") {
				// In cgroup v1, the memory controller may be mounted together with others. Only
				// memory.stat reflects parent cgroups that the container cannot see.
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

// readCgroupLimit returns the number in the file's line that starts with label, or unbounded.
func readCgroupLimit(dir, file, label string) int64 {
	text, _ := os.ReadFile(filepath.Join(dir, file)) // if missing, no limit
	for line := range strings.Lines(string(text)) {
		number, found := strings.CutPrefix(line, label)
		n, err := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
		// A huge number means "no limit" in cgroup v1.
		if found && err == nil && n > 0 && n <= 1<<60 {
			return n
		}
	}
	return unbounded
}
