package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// conditions are the environment that a workload's servers run in. The zero value is plain text on
// the machine's own disk.
type conditions struct {
	// tls enables mutual TLS for clients and between members.
	tls bool
	// fsyncDelay is added to every fsync. On slowMember, slowFsyncDelay overrides it.
	fsyncDelay, slowFsyncDelay time.Duration
	// mixed replaces the binary of one member.
	mixed mixedBuild
	// hosts runs each member on a host of its own. Without it, all use 127.0.0.1.
	hosts *hosts
}

// mixedBuild is another build for one member. The zero value is none.
type mixedBuild struct {
	binary string
	member int
}

// slowMember is the index of the member that gets conditions.slowFsyncDelay.
const slowMember = 0

// conditionsOverrider is a workload that needs non-default conditions.
type conditionsOverrider interface{ conditions() conditions }

// String returns the suffix of a workload's label.
func (c conditions) String() string {
	var s strings.Builder
	if c.tls {
		s.WriteString(", mTLS")
	}
	if c.fsyncDelay > 0 {
		fmt.Fprintf(&s, ", fsync +%v", c.fsyncDelay)
	}
	return s.String()
}

// command returns the command line that runs a member's argv. strace delays fsyncs, so that both
// servers run unmodified on an equally slow disk. With --seccomp-bpf it stops no other system call,
// and with -D the server keeps the started process's pid.
func (c conditions) command(member int, argv []string) []string {
	if c.mixed.binary != "" && member == c.mixed.member {
		argv = append([]string{c.mixed.binary}, argv[1:]...)
	}
	delay := c.fsyncDelay
	if member == slowMember && c.slowFsyncDelay > 0 {
		delay = c.slowFsyncDelay
	}
	if delay == 0 {
		return argv
	}
	strace := []string{"strace", "-D", "--seccomp-bpf"}
	return slices.Concat(strace, straceDelay(syncCalls, delay), argv)
}

// syncCalls are the system calls with which the servers make data durable.
const syncCalls = "fsync,fdatasync"

// straceDelay returns the arguments with which strace delays system calls, and prints nothing.
func straceDelay(calls string, delay time.Duration) []string {
	return []string{
		"-f", "-qq", "-o", os.DevNull, "-e", "signal=none", "-e", "trace=" + calls,
		"-e", fmt.Sprintf("inject=%s:delay_enter=%d", calls, delay.Microseconds()),
	}
}

// address returns host:port for a member.
func (c conditions) address(member, port int) string {
	if c.hosts != nil {
		return fmt.Sprintf("%v:%d", hostAddress(member), port)
	}
	return fmt.Sprintf("127.0.0.1:%d", port)
}
