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

// exitTimeout is how long a process may take that was told to end already.
var exitTimeout = 10 * time.Second

func killOnParentExit(c *exec.Cmd) {
	if c.SysProcAttr == nil {
		c.SysProcAttr = &syscall.SysProcAttr{}
	}
	c.SysProcAttr.Pdeathsig = syscall.SIGKILL
}

// adoptOrphans makes processes whose parent has ended children of this one.
func adoptOrphans() {
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) // a system that can't leaves them to others: then only `make test` sees them
}

// killChildren returns what still runs that this process or its children have started, and kills it.
func killChildren() (leaked []string) {
	for deadline := time.Now().Add(exitTimeout); len(children(os.Getpid())) > 0 && time.Now().Before(deadline); {
		time.Sleep(10 * time.Millisecond)
	}
	// The children of one that is killed come to this process, so the next round sees them.
	for {
		found := children(os.Getpid())
		if len(found) == 0 {
			return leaked
		}
		for _, pid := range found {
			leaked = append(leaked, fmt.Sprintf("%d %s", pid, commandLine(pid)))
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended by now
			_, _ = syscall.Wait4(pid, nil, 0, nil)
		}
	}
}

// children are the processes that run and have this parent.
func children(parent int) (found []int) {
	paths, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			continue // it has ended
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
