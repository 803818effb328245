//go:build !linux

package main

import (
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// usage returns a process's CPU time (user and system) and its RSS in bytes, from ps.
func usage(pid int) (cpu time.Duration, rss uint64, err error) {
	out, err := exec.Command("ps", "-o", "time=,rss=", "-p", strconv.Itoa(pid)).Output()
	if err != nil {
		return 0, 0, fmt.Errorf("ps: %w", err)
	}
	fields := strings.Fields(string(out))
	if len(fields) != 2 {
		return 0, 0, fmt.Errorf("ps printed %q", out)
	}
	var seconds float64
	for part := range strings.SplitSeq(fields[0], ":") {
		n, err := strconv.ParseFloat(part, 64)
		if err != nil {
			return 0, 0, fmt.Errorf("ps printed %q", out)
		}
		seconds = seconds*60 + n
	}
	kib, err := strconv.ParseUint(fields[1], 10, 64)
	return time.Duration(seconds * float64(time.Second)), kib << 10, err
}

// resetPeak works only on Linux. Elsewhere the peak is sampled.
func resetPeak(int) error { return errors.ErrUnsupported }

func peakMemory(int) (uint64, error) { return 0, errors.ErrUnsupported }

func anonymousMemory(int) (uint64, error) { return 0, errors.ErrUnsupported }

// killWithParent works only on Linux.
func killWithParent() *syscall.SysProcAttr { return nil }

// exactCPU is only as exact as ps.
func exactCPU(pid int) (time.Duration, error) {
	cpu, _, err := usage(pid)
	return cpu, err
}

func freeSpace(string) (uint64, error) { return 0, errors.ErrUnsupported }
