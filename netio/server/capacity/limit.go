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

// bounds are how much memory the process may take.
type bounds struct {
	// Limit is the lowest of all. The member stays below it.
	space.Limit
	// hard is the one beyond which the process ends. Beyond others it goes on, slowly.
	hard space.Limit
}

// surroundings are the limits that a process is given, in bytes, or unbounded.
type surroundings struct {
	groupMax, groupHigh int64 // the system kills it beyond the first, and slows it beyond the second
	ofGo                int64 // GOMEMLIMIT
	installed           int64 // what the machine has; 0: unknown
}

// goLimit is GOMEMLIMIT, as it was before a member has set Go's limit itself.
var goLimit = sync.OnceValue(func() int64 { return debug.SetMemoryLimit(-1) })

// lookAround reads the limits, of which those of a container may change at any time. root is that of
// the file system.
func lookAround(root string) surroundings {
	s := surroundings{ofGo: goLimit(), installed: installedMemory()}
	s.groupMax, s.groupHigh = groupLimits(root)
	return s
}

// bounds says which limits count. What was asked for (--memory-limit) counts alone.
func (s surroundings) bounds(asked int64) bounds {
	const container, larger = "container memory limit", "a higher container memory limit"
	b := bounds{hard: space.Limit{Bytes: s.groupMax, By: container, More: larger}}
	soft := []space.Limit{
		{Bytes: s.groupHigh, By: container + ", memory.high", More: larger},
		{Bytes: s.ofGo, By: "GOMEMLIMIT", More: "a higher GOMEMLIMIT, if the memory is available"},
	}
	switch {
	case asked > 0:
		b.hard, soft = space.Limit{Bytes: asked, By: "--memory-limit", More: "a higher --memory-limit, if the memory is available"}, nil
	case asked < 0:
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

// groupLimits are the least limits of the control groups that the process is in. Within a container
// the groups' root is the container's own.
func groupLimits(root string) (most, high int64) {
	most, high = unbounded, unbounded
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
				most, high = min(most, limitIn(dir, "memory.max", "")), min(high, limitIn(dir, "memory.high", ""))
			} else if slices.Contains(strings.Split(fields[1], ","), "memory") { // they may be mounted together
				// Only memory.stat tells of groups above that the container can't see.
				dir := filepath.Join(root, "sys/fs/cgroup/memory", path)
				most = min(most, limitIn(dir, "memory.limit_in_bytes", ""),
					limitIn(dir, "memory.stat", "hierarchical_memory_limit "))
			}
			if path == filepath.Dir(path) {
				break
			}
		}
	}
	return most, high
}

// limitIn reads the number in a file's line that begins with a label.
func limitIn(dir, file, label string) int64 {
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
