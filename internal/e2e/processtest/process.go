package processtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Build builds a binary and copies it to out. It uses `go run`, which caches linked binaries,
// unlike `go build`. So other tests and later runs need not link again.
func Build(out, pkg string, flags ...string) error {
	if err := os.MkdirAll(filepath.Dir(out), 0o700); err != nil {
		return err
	}
	args := slices.Concat([]string{"run", "-exec", "cp"}, flags, []string{pkg, out})
	if text, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("go run -exec cp %s: %w\n%s", pkg, err, text)
	}
	return nil
}

// Process is a started process whose output goes to a file.
type Process struct {
	*os.Process
	// Exited is closed when the process has exited. State is valid from then on.
	Exited chan struct{}
	State  *os.ProcessState
}

// Start starts a command with KillOnParentExit, and appends its output to the file log. cmd.Env
// defaults to Environ.
func Start(cmd *exec.Cmd, log string) (*Process, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	cmd.Stdout = out
	cmd.Stderr = out
	if cmd.Env == nil {
		cmd.Env = Environ()
	}
	KillOnParentExit(cmd)
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{Process: cmd.Process, Exited: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // ProcessState has the result
		p.State = cmd.ProcessState
		close(p.Exited)
	}()
	return p, nil
}

// Environ returns the environment without the variables that set a member's flags. These must not
// point a member at anything outside the test.
func Environ() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "ETCD_") || strings.HasPrefix(v, "DETCD_")
	})
}

// IsRunning reports whether the process is still running.
func (p *Process) IsRunning() bool {
	select {
	case <-p.Exited:
		return false
	default:
		return true
	}
}

// ExitsWithin waits for the process, and reports whether it exited before the timeout.
func (p *Process) ExitsWithin(timeout time.Duration) bool {
	select {
	case <-p.Exited:
		return true
	case <-time.After(timeout):
		return false
	}
}

// KillAndWait kills the process, and waits for it to exit.
func (p *Process) KillAndWait() {
	_ = p.Kill() // it may have exited
	<-p.Exited
}
