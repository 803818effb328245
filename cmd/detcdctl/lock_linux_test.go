package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// lockedScript is a script that runs under `detcdctl lock`.
type lockedScript struct {
	*exec.Cmd
	t   *testing.T
	in  io.Writer
	out *bufio.Reader
}

func startLocked(t *testing.T, address, script string) lockedScript {
	t.Helper()
	s := step{
		Args: []string{"lock", t.Name(), "--", "sh", "-c", script},
		Env:  []string{"ETCD_LOCK_KEY=of an outer lock"},
	}
	c := ourTool(t).command(t.Context(), s, address)
	stdin, in, errIn := os.Pipe()
	out, stdout, errOut := os.Pipe()
	if errIn != nil || errOut != nil {
		t.Fatal(errIn, errOut)
	}
	t.Cleanup(func() { in.Close(); out.Close() })
	defer stdin.Close()
	defer stdout.Close()
	c.Stdin, c.Stdout = stdin, stdout
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	return lockedScript{c, t, in, bufio.NewReader(out)}
}

func (s lockedScript) line() string {
	line, _ := s.out.ReadString('\n')
	return strings.TrimSpace(line)
}

// ends waits until no process holds the output open any more.
func (s lockedScript) ends(code int) {
	s.t.Helper()
	rest, _ := io.ReadAll(s.out)
	if _ = s.Wait(); s.ProcessState.ExitCode() != code || len(rest) > 0 {
		s.t.Errorf("%v, want exit %d; it went on to print %q", s.ProcessState, code, rest)
	}
}

func TestLock_Command(t *testing.T) {
	suite.Long(t, suite.RealTime)
	address := startServer(t, serverBinary(t), "")
	client := connectAs(t, address, "")
	// The inner shell stands for a script's child, and ignores SIGTERM.
	const stubborn = `sh -c 'trap "" TERM; echo $ETCD_LOCK_KEY; read x; echo inner'; echo outer`
	const slowCleanup = `sh -c 'trap "sleep 3; echo outlasts the grace period; read x" TERM
		echo $ETCD_LOCK_KEY; read x'; echo outer`
	t.Run("revoked", func(t *testing.T) {
		s := startLocked(t, address, stubborn)
		held, err := client.Get(t.Context(), s.line())
		if err != nil || len(held.Kvs) != 1 {
			t.Fatal(held, err)
		}
		if _, err := client.Revoke(t.Context(), clientv3.LeaseID(held.Kvs[0].Lease)); err != nil {
			t.Fatal(err)
		}
		s.ends(exitError)
	})
	t.Run("deleted", func(t *testing.T) {
		s := startLocked(t, address, `trap "echo cleans up; exit 0" TERM; echo $ETCD_LOCK_KEY; read x`)
		if _, err := client.Delete(t.Context(), s.line()); err != nil {
			t.Fatal(err)
		}
		if got := s.line(); got != "cleans up" {
			t.Errorf("it prints %q", got)
		}
		s.ends(exitError)
	})
	t.Run("a signal kills only the shell", func(t *testing.T) {
		s := startLocked(t, address, slowCleanup)
		key := s.line()
		_ = s.Process.Signal(syscall.SIGTERM)
		if got := s.line(); got != "outlasts the grace period" {
			t.Errorf("the child's cleanup prints %q", got)
		}
		if held, err := client.Get(t.Context(), key); err != nil || held.Count != 1 {
			t.Errorf("the lock during the cleanup: %v, %v", held, err)
		}
		_ = s.Process.Signal(syscall.SIGTERM) // a second signal ends the wait
		s.ends(143)
	})
	t.Run("stdin", func(t *testing.T) {
		s := startLocked(t, address, `read code; exit $code`)
		_, _ = io.WriteString(s.in, "7\n")
		s.ends(7)
	})
	for signal, code := range map[syscall.Signal]int{
		syscall.SIGUSR1: 9, syscall.SIGTERM: 143, syscall.SIGKILL: -1,
	} {
		t.Run(signal.String(), func(t *testing.T) {
			s := startLocked(t, address, `trap "exit 9" USR1; echo ready; read x; echo ran on`)
			s.line()
			_ = s.Process.Signal(signal)
			s.ends(code)
		})
	}
}

func TestLock_ASignalEndsItWhileTheClusterIsDown(t *testing.T) {
	suite.Long(t, suite.RealTime)
	u, cluster := startUndoing(t, serverBinary(t))
	var commands []*exec.Cmd
	// The first of each name holds it, and the others wait.
	for i, args := range []string{"lock l", "lock l", "lock l true", "elect e v", "elect e v"} {
		s := step{Args: append(strings.Fields(args), "--command-timeout=1s")}
		c := ourTool(t).command(t.Context(), s, u.address)
		c.Stderr = new(strings.Builder)
		u.must(c.Start())
		commands = append(commands, c)
		cluster.until("its key exists", func() (bool, string) {
			keys, err := u.client.Get(t.Context(), "", clientv3.WithPrefix())
			return err == nil && len(keys.Kvs) == i+1, fmt.Sprint(keys, err)
		})
	}
	cluster.kill()
	for _, c := range commands {
		u.must(c.Process.Signal(syscall.SIGTERM))
	}
	for _, c := range commands {
		hung := time.AfterFunc(suite.Timeout(), func() { _ = c.Process.Kill() })
		if _ = c.Wait(); c.ProcessState.ExitCode() != exitError {
			t.Errorf("%q: %v, and it says %q", c.Args, c.ProcessState, c.Stderr)
		}
		hung.Stop()
	}
}
