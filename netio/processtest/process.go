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

// Build copies a program to out. It uses `go run`, which keeps what it has linked, as `go build`
// does not. So the next run of the tests, and other tests, need not link it again.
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

// Process is a program that was started, and prints to a file.
type Process struct {
	*os.Process
	// Ended is closed when the process has ended. From then on State says how.
	Ended chan struct{}
	State *os.ProcessState
}

// Start starts a command that ends with us, and appends what it prints to the file log. A command
// without an environment of its own gets Environ.
func Start(cmd *exec.Cmd, log string) (*Process, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	if cmd.Stdout, cmd.Stderr = out, out; cmd.Env == nil {
		cmd.Env = Environ()
	}
	EndWithUs(cmd)
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{Process: cmd.Process, Ended: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // how it ended is in ProcessState
		p.State = cmd.ProcessState
		close(p.Ended)
	}()
	return p, nil
}

// Environ is our environment without the variables that set a member's flags. These must not point
// a member at anything outside the test.
func Environ() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "ETCD_") || strings.HasPrefix(v, "DETCD_")
	})
}

// Runs says that the process has not ended.
func (p *Process) Runs() bool {
	select {
	case <-p.Ended:
		return false
	default:
		return true
	}
}

// EndsWithin waits for the end of the process, and says whether that has come in time.
func (p *Process) EndsWithin(timeout time.Duration) bool {
	select {
	case <-p.Ended:
		return true
	case <-time.After(timeout):
		return false
	}
}

// End ends the process as kill -9 does, and waits until it is gone.
func (p *Process) End() {
	_ = p.Kill() // it may have ended by itself
	<-p.Ended
}
