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

// about is what a reader of the figures must know to judge them.
type about struct {
	commit  string
	changed bool   // the code differs from the commit
	etcd    string // its version
	machine string
	disk    string
	load    string // the load average before the run: figures of a busy machine are of little worth
}

const unknown = "unknown"

// describe looks at the repository, the machine, and the disk that dir is on. What only Linux
// tells is unknown elsewhere.
func describe(ctx context.Context, dir string) (about, error) {
	load, _, _ := strings.Cut(procField("loadavg", ""), " ")
	sync, err := syncTime(dir)
	if err != nil {
		return about{}, fmt.Errorf("try the disk: %w", err)
	}
	var memoryKiB float64
	_, _ = fmt.Sscan(procField("meminfo", "MemTotal"), &memoryKiB) // else it stays 0
	// The pages don't count: an earlier run has written them.
	changes := firstLine(ctx, "git", "status", "--porcelain", "--", "..", ":(top,exclude)*.md")
	return about{
		commit: firstLine(ctx, "git", "rev-parse", "--short=7", "HEAD"), changed: changes != "",
		etcd: leftOut, load: load,
		machine: fmt.Sprintf("%s, %d cores, %s of memory, %s/%s", procField("cpuinfo", "model name"),
			runtime.NumCPU(), size(memoryKiB*1024), runtime.GOOS, runtime.GOARCH),
		disk: fmt.Sprintf("%s; to append 4 KiB and sync them takes %s", diskOf(ctx, dir), short(sync)),
	}, nil
}

func (a about) markdown() string {
	commit := a.commit
	if a.changed {
		commit += ", with changes"
	}
	return fmt.Sprintf("- **Servers**: detcd of commit %s, and etcd %s.\n"+
		"- **Machine**: %s. Load average before the run: %s.\n"+
		"- **Disk**: %s.\n", commit, a.etcd, a.machine, a.load, a.disk)
}

// procField returns what follows a name and a colon in a file of /proc; without a name, its first
// line.
func procField(file, name string) string {
	text, _ := os.ReadFile("/proc/" + file) // then it has no lines
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, name); ok {
			return strings.Trim(rest, ": \t\n")
		}
	}
	return unknown
}

// diskOf names the file system of a directory, and the model of its disk.
func diskOf(ctx context.Context, dir string) string {
	system, device, _ := strings.Cut(firstLine(ctx, "findmnt", "-nrvo", "FSTYPE,SOURCE", "-T", dir), " ")
	if strings.HasPrefix(device, "/dev/vd") || strings.HasPrefix(device, "/dev/xvd") {
		return system + " on a virtual disk"
	}
	// From the device down to the disk, which alone has a model.
	return system + " on " + cmp.Or(firstLine(ctx, "lsblk", "-nso", "MODEL", device), unknown)
}

// syncTime is the median time of a small append with a sync. It tells more than a disk's name.
func syncTime(dir string) (time.Duration, error) {
	file, err := os.CreateTemp(dir, "sync")
	if err != nil {
		return 0, err
	}
	defer file.Close()
	block, took := make([]byte, 4096), make([]time.Duration, 101)
	for i := range took {
		begin := time.Now()
		_, err := file.Write(block)
		if err := errors.Join(err, file.Sync()); err != nil {
			return 0, err
		}
		took[i] = time.Since(begin)
	}
	return middle(took), nil
}

// firstLine is the first line that a command prints and that is not blank.
func firstLine(ctx context.Context, command string, args ...string) string {
	out, err := exec.CommandContext(ctx, command, args...).Output()
	if err != nil {
		return unknown
	}
	line, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	return strings.TrimSpace(line)
}
