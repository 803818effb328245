package main

import (
	"fmt"
	"os"
	"strings"
	"time"
)

// conditions are the environment that a workload's servers run in. The zero value is plain text on
// the machine's own disk.
type conditions struct {
	// tls enables mutual TLS for clients and between members.
	tls bool
	// fsync is added to every fsync of all members, and slowFsync to those of slowMember instead.
	fsync, slowFsync time.Duration
}

// slowMember is the index of the member that gets conditions.slowFsync.
const slowMember = 0

// conditioned is a workload that needs other conditions than the default.
type conditioned interface{ conditions() conditions }

// String is the suffix that tells loads of different conditions apart.
func (c conditions) String() string {
	var s strings.Builder
	if c.tls {
		s.WriteString(", mTLS")
	}
	if c.fsync > 0 {
		fmt.Fprintf(&s, ", fsync +%v", c.fsync)
	}
	return s.String()
}

// command returns the command line that runs a member's argv on its disk. strace delays fsyncs, so
// that both servers meet the same disk unmodified. With --seccomp-bpf it stops no other system
// call, and with -D the server stays the process that was started.
func (c conditions) command(member int, argv []string) []string {
	delay := c.fsync
	if member == slowMember && c.slowFsync > 0 {
		delay = c.slowFsync
	}
	if delay == 0 {
		return argv
	}
	const syncs = "fsync,fdatasync"
	return append([]string{
		"strace", "-D", "-f", "-qq", "--seccomp-bpf", "-o", os.DevNull,
		"-e", "signal=none", "-e", "trace=" + syncs,
		"-e", fmt.Sprintf("inject=%s:delay_enter=%d", syncs, delay.Microseconds()),
	}, argv...)
}
