package volume

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// MissingMount returns the mount point that /etc/fstab declares for path, if nothing is mounted
// there. It returns "" if the machine does not show that, as in a container or on another OS.
func MissingMount(path string) string {
	declared, _ := os.ReadFile("/etc/fstab") // without it nothing is declared
	mounted, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return ""
	}
	return missingMount(path, string(declared), string(mounted))
}

// missingMount compares two tables in the format of fstab.
func missingMount(path, declared, mounted string) string {
	want := mountPoints(declared)
	for i := range want {
		want[i] = resolve(want[i])
	}
	have := mountPoints(mounted)
	for dir := resolve(path); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		switch {
		case slices.Contains(have, dir):
			return ""
		case slices.Contains(want, dir):
			return dir
		}
	}
	return ""
}

// mountPoints returns the second column of a table in the format of fstab.
func mountPoints(table string) (points []string) {
	for line := range strings.Lines(table) {
		fields := strings.Fields(line)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") || !filepath.IsAbs(fields[1]) {
			continue
		}
		point, err := strconv.Unquote(`"` + fields[1] + `"`) // a space is \040
		if err == nil {
			points = append(points, point)
		}
	}
	return points
}

// resolve returns an absolute path without links, as far as it exists.
func resolve(path string) string {
	path, _ = filepath.Abs(path) // fails only without a working directory, and then gives ""
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path && path != "" {
		return filepath.Join(resolve(parent), filepath.Base(path))
	}
	return path
}
