package main

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// ticksPerSecond is the kernel's unit of CPU time in /proc; it is 100 on every Linux Go runs on.
const ticksPerSecond = 100

// usage returns a process's CPU time (user and system) and its RSS in bytes.
func usage(pid int) (cpu time.Duration, rss uint64, err error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, 0, err
	}
	// The second field, the name in parentheses, may contain anything, so count from its end. See
	// proc(5).
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(fields) < 22 {
		return 0, 0, fmt.Errorf("/proc/%d/stat: %q", pid, stat)
	}
	const utime, stime, resident = 14 - 3, 15 - 3, 24 - 3
	var n [3]uint64
	for i, f := range []int{utime, stime, resident} {
		n[i], err = strconv.ParseUint(string(fields[f]), 10, 64)
		if err != nil {
			return 0, 0, fmt.Errorf("/proc/%d/stat: %w", pid, err)
		}
	}
	cpu = time.Duration(n[0]+n[1]) * (time.Second / ticksPerSecond)
	return cpu, n[2] * uint64(os.Getpagesize()), nil
}

// resetPeak resets a process's peak RSS. Not every container allows it.
func resetPeak(pid int) error {
	const resetPeakRSS = "5" // proc(5), clear_refs
	return os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte(resetPeakRSS), 0)
}

// peakMemory returns a process's peak RSS since resetPeak, in bytes.
func peakMemory(pid int) (uint64, error) { return statusField(pid, "VmHWM") }

// anonymousMemory returns a process's anonymous RSS, which the kernel cannot reclaim, in bytes.
func anonymousMemory(pid int) (uint64, error) { return statusField(pid, "RssAnon") }

// statusField returns a size from /proc/PID/status, in bytes.
func statusField(pid int, name string) (uint64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := bytes.Cut(status, []byte("\n"+name+":"))
	var kib uint64
	if _, err := fmt.Sscanf(string(rest), "%d kB", &kib); err != nil {
		return 0, fmt.Errorf("/proc/%d/status: %s: %w", pid, name, err)
	}
	return kib << 10, nil
}

// killWithParent makes the kernel kill a child process when bench exits.
func killWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }

// exactCPU reads the CPU clock of a process. The ticks of usage are too coarse for an idle one.
func exactCPU(pid int) (time.Duration, error) {
	clock := int32(^pid<<3 | 2) // as clock_getcpuclockid(3) computes it
	var t unix.Timespec
	err := unix.ClockGettime(clock, &t)
	return time.Duration(t.Nano()), os.NewSyscallError("clock_gettime", err)
}

// freeSpace returns the bytes available on the file system of dir.
func freeSpace(dir string) (uint64, error) {
	var fs unix.Statfs_t
	err := unix.Statfs(dir, &fs)
	return fs.Bavail * uint64(fs.Bsize), os.NewSyscallError("statfs", err)
}
