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
	mounted, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return ""
	}
	return missingMount(path, string(declared), string(mounted))
}

// missingMount compares the contents of fstab and mountinfo.
func missingMount(path, declared, mounted string) string {
	var want []string
	for _, fields := range rows(declared, 2) {
		if filepath.IsAbs(fields[1]) && !mayMountItself(fields) {
			want = append(want, resolve(fields[1]))
		}
	}
	have := mountPoints(rows(mounted, 5))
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

// mayMountItself reports whether a line of fstab may mount the directory that is there anyway: by a
// bind onto itself, or as a nested Btrfs subvolume. mountPoints cannot tell that from a sandbox.
func mayMountItself(fields []string) bool {
	const source, point, options = 0, 1, 3
	if len(fields) <= options {
		return false
	}
	return slices.ContainsFunc(strings.Split(fields[options], ","), func(option string) bool {
		name, value, _ := strings.Cut(option, "=")
		return name == "subvolid" ||
			name == "subvol" && filepath.Base(value) == filepath.Base(fields[point]) ||
			(name == "bind" || name == "rbind") && resolve(fields[source]) == resolve(fields[point])
	})
}

// mountPoints returns where the rows of mountinfo have mounted something. It omits a directory that
// is bound onto itself, as systemd does for ReadWritePaths whether its disk is mounted or not.
func mountPoints(mounts [][]string) (points []string) {
	const device, root, point = 2, 3, 4
	for _, m := range mounts {
		showsSameDirectory := func(outer []string) bool {
			below, err := filepath.Rel(outer[point], m[point])
			return err == nil && below != "." && filepath.IsLocal(below) &&
				outer[device] == m[device] && filepath.Join(outer[root], below) == m[root]
		}
		if !slices.ContainsFunc(mounts, showsSameDirectory) {
			points = append(points, m[point])
		}
	}
	return points
}

// rows returns the lines of a table that have enough columns, without comments.
func rows(table string, columns int) (all [][]string) {
	for line := range strings.Lines(table) {
		fields := strings.Fields(line)
		if len(fields) < columns || strings.HasPrefix(fields[0], "#") {
			continue
		}
		for i, field := range fields[:columns] {
			fields[i], _ = strconv.Unquote(`"` + field + `"`) // a space is \040; "" matches no path
		}
		all = append(all, fields)
	}
	return all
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
