package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"
)

// environment describes the builds and the machine of a run.
type environment struct {
	commit      string
	dirty       bool // the code has uncommitted changes
	etcdVersion string
	machine     string
	disk        string
	loadAverage string // before the run; a busy machine distorts the figures
}

const unknown = "unknown"

// describeEnvironment inspects the repository, the machine and the disk of dir. Outside Linux, some
// values are unknown.
func describeEnvironment(ctx context.Context, dir string) (environment, error) {
	load, _, _ := strings.Cut(procField("loadavg", ""), " ")
	fsyncTime, err := measureFsync(dir)
	if err != nil {
		return environment{}, fmt.Errorf("measure fsync latency: %w", err)
	}
	var memoryKiB float64
	_, _ = fmt.Sscan(procField("meminfo", "MemTotal"), &memoryKiB) // on an error it stays 0
	// Markdown files are excluded, as an earlier run may have written them.
	changes := firstLine(ctx, "git", "status", "--porcelain", "--", "../..", ":(top,exclude)*.md")
	return environment{
		commit: firstLine(ctx, "git", "rev-parse", "--short=7", "HEAD"), dirty: changes != "",
		etcdVersion: noEtcd, loadAverage: load,
		machine: fmt.Sprintf("%s, %d cores, %s of memory, %s/%s", procField("cpuinfo", "model name"),
			runtime.NumCPU(), formatBytes(memoryKiB*1024), runtime.GOOS, runtime.GOARCH),
		disk: fmt.Sprintf("%s; to append 4 KiB and sync them takes %s", describeDisk(ctx, dir), formatDuration(fsyncTime)),
	}, nil
}

func (e environment) markdown() string {
	commit := e.commit
	if e.dirty {
		commit += ", with changes"
	}
	return fmt.Sprintf("- **Servers**: detcd of commit %s, and etcd %s.\n"+
		"- **Machine**: %s. Load average before the run: %s.\n"+
		"- **Disk**: %s.\n", commit, e.etcdVersion, e.machine, e.loadAverage, e.disk)
}

// caption is markdown as one line, below a table.
func (e environment) caption() string {
	return fmt.Sprintf("*Commit %s and etcd %s. %s, load average %s. Disk: %s.*\n",
		e.commit, e.etcdVersion, e.machine, e.loadAverage, e.disk)
}

// procField returns the value of a "name: value" line in a file of /proc, or the first line if name
// is empty.
func procField(file, name string) string {
	text, _ := os.ReadFile("/proc/" + file) // on an error there are no lines
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, name); ok {
			return strings.Trim(rest, ": \t\n")
		}
	}
	return unknown
}

// describeDisk returns the file system type and the disk model of dir.
func describeDisk(ctx context.Context, dir string) string {
	fsType, device, _ := strings.Cut(firstLine(ctx, "findmnt", "-nrvo", "FSTYPE,SOURCE", "-T", dir), " ")
	if strings.HasPrefix(device, "/dev/vd") || strings.HasPrefix(device, "/dev/xvd") {
		return fsType + " on a virtual disk"
	}
	// lsblk -s walks from the device to the underlying disk, which has the model.
	return fsType + " on " + cmp.Or(firstLine(ctx, "lsblk", "-nso", "MODEL", device), unknown)
}

// measureFsync returns the median latency of a small append and fsync.
func measureFsync(dir string) (time.Duration, error) {
	file, err := os.CreateTemp(dir, "sync")
	if err != nil {
		return 0, err
	}
	defer file.Close()
	block, latencies := make([]byte, 4096), make([]time.Duration, 101)
	for i := range latencies {
		begin := time.Now()
		_, err := file.Write(block)
		if err := errors.Join(err, file.Sync()); err != nil {
			return 0, err
		}
		latencies[i] = time.Since(begin)
	}
	return median(latencies), nil
}

// firstLine returns the first non-blank line of a command's output.
func firstLine(ctx context.Context, command string, args ...string) string {
	out, err := exec.CommandContext(ctx, command, args...).Output()
	if err != nil {
		return unknown
	}
	line, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	return strings.TrimSpace(line)
}
