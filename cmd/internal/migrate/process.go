// Package migrate inspects the running servers of a migration from etcd: what a process was started
// with, and which clients it refuses. `detcd migrate` interprets the settings with the server's own
// parser. The package reads /proc, so it works only on Linux.
package migrate

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Process is what a server runs with, however its unit, drop-ins and wrappers have arranged that.
type Process struct {
	Args    []string // without the program
	Environ []string
	Dir     string // the working directory
	// UID, GID and Groups are numeric, and separated by spaces.
	UID, GID, Groups string

	proc, root string // its directory in /proc, and its root directory there
}

// Read describes a process. It needs root, or the process's user.
func Read(pid int) (*Process, error) {
	p := &Process{proc: fmt.Sprint("/proc/", pid)}
	p.root = p.proc + "/root"
	if _, err := os.Stat(p.proc); err != nil {
		return nil, fmt.Errorf("there is no process %d: start the service first", pid)
	}
	args, err := p.readList("cmdline")
	if err == nil {
		p.Environ, err = p.readList("environ")
	}
	if err == nil {
		p.Dir, err = os.Readlink(p.proc + "/cwd")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: run this as root", err)
	}
	p.Args = args[1:]
	status := readStatus(p.proc)
	p.UID, _, _ = strings.Cut(status["Uid"], "\t")
	p.GID, _, _ = strings.Cut(status["Gid"], "\t")
	p.Groups = status["Groups"]
	return p, nil
}

// FindEtcd describes the etcd member that is a unit's main process, or that a wrapper script has
// started below it.
func FindEtcd(pid int) (*Process, error) {
	if _, err := Read(pid); err != nil {
		return nil, err
	}
	isSegment := func(fd string) bool {
		target, _ := os.Readlink(fd) // it may have been closed
		return strings.HasSuffix(target, ".wal")
	}
	for queue := []int{pid}; len(queue) > 0; queue = append(queue[1:], children(queue[0])...) {
		if slices.ContainsFunc(descriptors(fmt.Sprint("/proc/", queue[0])), isSegment) {
			return Read(queue[0])
		}
	}
	return nil, fmt.Errorf("neither process %d nor a child has etcd's WAL open. If etcd runs in a "+
		"container, replace its image instead: see docs/migration.md#other-methods", pid)
}

// Getenv returns a variable of the process, or "".
func (p *Process) Getenv(name string) string {
	for _, entry := range p.Environ {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}

// Abs makes a path of the process absolute. It keeps links, which renewal jobs may redirect.
func (p *Process) Abs(path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(p.Dir, path)
}

// HostPath returns a path by which the caller reaches the file that the process sees at path.
func (p *Process) HostPath(path string) string { return p.root + p.Abs(path) }

// HasOpen reports whether the process has the file at path open.
func (p *Process) HasOpen(path string) bool {
	return slices.ContainsFunc(descriptors(p.proc),
		func(fd string) bool { return sameFile(fd, path) })
}

// Private reports whether a path exists only for the process, or only while its unit runs it.
func (p *Process) Private(path string) bool {
	for _, variable := range []string{"CREDENTIALS_DIRECTORY", "RUNTIME_DIRECTORY"} {
		for _, dir := range filepath.SplitList(p.Getenv(variable)) {
			if strings.HasPrefix(path, dir+"/") {
				return true
			}
		}
	}
	_, err := os.Stat(p.HostPath(path))
	return err == nil && !sameFile(p.HostPath(path), path)
}

func sameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

func (p *Process) readList(name string) ([]string, error) {
	text, err := os.ReadFile(p.proc + "/" + name)
	return strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00"), err
}

// readStatus returns the fields of a process's status file, or none if it has exited.
func readStatus(proc string) map[string]string {
	text, _ := os.ReadFile(proc + "/status")
	fields := map[string]string{}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(line, ":")
		fields[name] = strings.TrimSpace(value)
	}
	return fields
}

func descriptors(proc string) []string {
	paths, _ := filepath.Glob(proc + "/fd/*") // the pattern is valid
	return paths
}

func children(parent int) (pids []int) {
	entries, _ := os.ReadDir("/proc") // Read has shown that it exists
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err == nil && readStatus("/proc/" + e.Name())["PPid"] == strconv.Itoa(parent) {
			pids = append(pids, pid)
		}
	}
	return pids
}
