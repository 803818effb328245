package processtest

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// exitTimeout is how long an already signaled process may take to exit.
var exitTimeout = 10 * time.Second

func killOnParentExit(c *exec.Cmd) {
	if c.SysProcAttr == nil {
		c.SysProcAttr = &syscall.SysProcAttr{}
	}
	c.SysProcAttr.Pdeathsig = syscall.SIGKILL
}

// adoptOrphans makes this process the parent of its orphaned descendants.
func adoptOrphans() {
	// If this fails, only `make test` finds leaked orphans.
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
}

// killChildren kills and returns the descendants that are still running.
func killChildren() (leaked []string) {
	for deadline := time.Now().Add(exitTimeout); len(children(os.Getpid())) > 0 && time.Now().Before(deadline); {
		time.Sleep(10 * time.Millisecond)
	}
	// A killed process's children are reparented to this one, so the next round finds them.
	for {
		found := children(os.Getpid())
		if len(found) == 0 {
			return leaked
		}
		for _, pid := range found {
			leaked = append(leaked, fmt.Sprintf("%d %s", pid, commandLine(pid)))
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may have exited
			_, _ = syscall.Wait4(pid, nil, 0, nil)
		}
	}
}

// children returns the running children of a process.
func children(parent int) (found []int) {
	paths, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			continue // it has exited
		}
		// PID (NAME) STATE PARENT …, where the name may have any characters.
		fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
		if len(fields) < 2 || fields[0] == "Z" || fields[0] == "X" || fields[1] != strconv.Itoa(parent) {
			continue
		}
		if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path))); err == nil {
			found = append(found, pid)
		}
	}
	return found
}

func commandLine(pid int) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	return strings.TrimSpace(strings.ReplaceAll(string(text), "\x00", " "))
}
