package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/detcd/detcd/cmd/detcdctl/show"
)

// stopGrace is the time between SIGTERM and SIGKILL. It is short, as the next holder of a lost lock
// may be running already.
const stopGrace, stopPoll = 2 * time.Second, 10 * time.Millisecond

// child returns a user's command with detcdctl's output streams and environment, plus variables.
func (a *app) child(command []string, variables ...string) *exec.Cmd {
	c := exec.Command(command[0], command[1:]...)
	c.Env = slices.Concat(a.environ, variables)
	c.Stdout = a.stdout
	c.Stderr = show.Unescaped(a.stderr)
	return c
}

// supervise runs a command as if detcdctl were not in between: it gets stdin and the signals, and
// stays in the process group, so that it can use the terminal. It is stopped when ctx ends.
func (a *app) supervise(ctx context.Context, c *exec.Cmd) error {
	signals := make(chan os.Signal, len(forwardedSignals))
	for _, s := range forwardedSignals {
		if !signal.Ignored(s) { // the command must inherit that, as from nohup
			signal.Notify(signals, s)
		}
	}
	defer signal.Stop(signals)
	c.Stdin = a.stdin
	c.SysProcAttr = dieWithParent()
	runtime.LockOSThread() // for Linux, the parent is this thread
	defer runtime.UnlockOSThread()
	if err := c.Start(); err != nil {
		return err
	}
	exited := make(chan error, 1)
	go func() { exited <- c.Wait() }()
	var signaled []*os.Process // the command and its descendants, at the last signal
	mayWait := func() bool { return ctx.Err() == nil && len(signals) == 0 }
	for {
		select {
		case err := <-exited:
			// A signal kills a shell, but not the child that it waits for. That one must not run
			// on without the lock.
			if c.ProcessState.ExitCode() < 0 {
				stopTree(signaled, mayWait)
			}
			return withExitCode(err)
		case s := <-signals:
			signaled = withDescendants([]*os.Process{c.Process})
			// A terminal sends these two to the whole group, so the command has its own.
			if a.stdinTerminal() == nil || s != syscall.SIGINT && s != syscall.SIGQUIT {
				_ = c.Process.Signal(s) // it may have exited
			}
		case <-ctx.Done():
			stopTree(withDescendants([]*os.Process{c.Process}), mayWait)
			return withExitCode(<-exited)
		}
	}
}

// withExitCode gives a command's failure the exit code that a shell would report.
func withExitCode(err error) error {
	var exit *exec.ExitError
	if !errors.As(err, &exit) {
		return err
	}
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return failure{128 + int(status.Signal()), err}
	}
	return failure{exit.ExitCode(), err}
}

// stopTree ends a command and its descendants: a script's work is usually done by its children.
// stopGrace begins once mayWait returns false.
func stopTree(tree []*os.Process, mayWait func() bool) {
	deadline := time.Now().Add(stopGrace)
	// Signal 0 only tests whether a process exists.
	for s := syscall.SIGTERM; len(tree) > 0 && time.Now().Before(deadline); s = 0 {
		tree = slices.DeleteFunc(tree, func(p *os.Process) bool {
			return errors.Is(p.Signal(s), os.ErrProcessDone) || isZombie(p)
		})
		time.Sleep(stopPoll)
		if mayWait() {
			deadline = time.Now().Add(stopGrace)
		}
	}
	for _, p := range withDescendants(tree) {
		_ = p.Kill() // it may have exited
	}
}
