package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// onTerminal runs the server with a terminal as its standard error, and returns what that shows. A server that starts is stopped.
func onTerminal(t *testing.T, args ...string) string {
	t.Helper()
	return onTerminalAs(t, "detcd", args...)
}

func onTerminalAs(t *testing.T, name string, args ...string) string {
	t.Helper()
	screen, user := processtest.Terminal(t)
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	c := exec.CommandContext(ctx, serverBinary, args...)
	c.Args[0] = name
	c.Stderr = user
	processtest.KillOnParentExit(c)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	user.Close()
	var mu sync.Mutex
	var text bytes.Buffer
	read := make(chan struct{})
	go func() { // ends when the process has: reading then fails
		defer close(read)
		buf := make([]byte, 4096)
		for {
			n, err := screen.Read(buf)
			mu.Lock()
			text.Write(buf[:n])
			serves := bytes.Contains(text.Bytes(), []byte("serving on ")) || bytes.Contains(text.Bytes(), []byte("ready to serve"))
			mu.Unlock()
			if serves {
				_ = c.Process.Signal(os.Interrupt)
			}
			if err != nil {
				return
			}
		}
	}()
	_ = c.Wait()
	<-read
	checkLog(t, "the terminal", text.String())
	return strings.ReplaceAll(text.String(), "\r\n", "\n")
}

func TestTerminal_LogsAreForAPerson(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	dir := t.TempDir()
	url := "http://" + freeAddress(t)
	args := []string{"--name=n1", "--data-dir=" + filepath.Join(dir, "data"), "--listen-client-urls=" + url, "--advertise-client-urls=" + url,
		"--listen-peer-urls=http://127.0.0.1:0"}
	shown := onTerminal(t, args...)
	line := regexp.MustCompile(`^\d\d:\d\d:\d\d\.\d{3} (INFO |WARN )`)
	for l := range strings.Lines(shown) {
		if !line.MatchString(l) || strings.Contains(l, "became leader") || strings.Contains(l, "serving client traffic") {
			t.Errorf("a person is shown %q", l)
		}
	}
	// Containers are given a terminal, too, and who started them waits for etcd's words.
	if strings.Count(shown, "serving on "+url+": ready to serve client requests") != 1 {
		t.Errorf("a person is not told once where it serves, and a program that waits for it when:\n%s", shown)
	}
	if shown := onTerminal(t, append(args, "--log-level=debug")...); !strings.Contains(shown, "DEBUG") || !strings.Contains(shown, "became leader") {
		t.Errorf("raft's lines are not shown with --log-level=debug:\n%s", shown)
	}
	for l := range strings.Lines(onTerminalAs(t, "etcd", args...)) {
		if !json.Valid([]byte(l)) {
			t.Errorf("under the name etcd, it logs %q", l)
		}
	}
	// Who asks for JSON gets it; so does every program, to which standard error is no terminal (TestNormalWork_LogsNoErrors).
	if shown := onTerminal(t, append(args, "--log-format=json")...); !strings.HasPrefix(shown, `{"level":"info"`) {
		t.Errorf("--log-format=json shows:\n%s", shown)
	}
	if shown := onTerminal(t, "--heartbeat-interval=0"); !strings.HasSuffix(shown, "FATAL failed to verify flags: --heartbeat-interval must be >0 (set to 0ms)\n") {
		t.Errorf("a mistake is shown as:\n%s", shown)
	}
}

// Who waits for a new member at a terminal sees what it waits for, on one line.
func TestTerminal_MemberAddShowsHowFarTheMemberIs(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 1)
	screen, user := processtest.Terminal(t)
	add := exec.CommandContext(t.Context(), ourEtcdctl(t), "--endpoints", c.members[0].client, "member", "add", "joins", "--learner", "--wait",
		"--peer-urls=http://"+freeAddress(t))
	add.Stdout, add.Stderr = user, user
	processtest.KillOnParentExit(add)
	if err := add.Start(); err != nil {
		t.Fatal(err)
	}
	user.Close()
	defer func() {
		_ = add.Process.Kill()
		_ = add.Wait()
	}()
	// It is never started, so the line stays, and its time goes on.
	line := regexp.MustCompile(`\r\x1b\[Kjoins has not started yet \(\d+s\)\r\x1b\[Kjoins has not started yet \(\d+s\)`)
	shown, buf := []byte(nil), make([]byte, 4096)
	for !line.Match(shown) {
		n, err := screen.Read(buf)
		if shown = append(shown, buf[:n]...); err != nil {
			t.Fatalf("it ended, %v; a person was shown %q", err, shown)
		}
	}
}
