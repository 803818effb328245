package main

import (
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// promoteOnTerminal starts follow promote as a person does, and returns that one's keyboard.
func promoteOnTerminal(t *testing.T, shadow *processCluster, flags ...string) (
	_ *ctlRun, typing func(string)) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	person, terminal := processtest.Terminal(t)
	r := &ctlRun{of: shadow, ended: make(chan struct{})}
	c := exec.Command(self, "follow", "promote", "--command-timeout=20s",
		"--endpoints="+shadow.endpoints())
	c.Args = append(c.Args, flags...)
	c.Env, c.Stdin, c.Stdout, c.Stderr = []string{asCommand + "=1"}, terminal, r, r
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true} // its keys make signals
	processtest.KillOnParentExit(c)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Process.Kill() })
	go func() {
		defer close(r.ended)
		_ = c.Wait() // the code tells
		r.code = c.ProcessState.ExitCode()
	}()
	return r, func(keys string) {
		if _, err := io.WriteString(person, keys); err != nil {
			t.Fatal(err)
		}
	}
}

func TestFollow_PromoteAsksAndGoesOnAfterAnyEnd(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	const asks, ctrlC = "Type yes: ", "\x03"
	left := []string{"may still be frozen", "follow promote` resumes", "follow abort` aborts it"}
	source, shadow := following(t)

	r, typing := promoteOnTerminal(t, shadow)
	r.says(stopThem, 1)
	typing(ctrlC)
	r.ends(exitInterrupted, left...)

	source.kill()
	for keys, code := range map[string]int{"no\n": exitError, ctrlC: exitInterrupted} {
		r, typing = promoteOnTerminal(t, shadow)
		r.says(asks, 1)
		typing(keys)
		r.ends(code, left...)
		shadow.begin("put k w").ends(exitError, "does not accept writes")
	}

	// A word that was asked for before the source came back does not count.
	r, typing = promoteOnTerminal(t, shadow)
	r.says(asks, 1)
	source.start()
	r.says(stopThem, 1)
	typing("yes\n")
	r.says("is running", 1)
	source.kill()
	r.says(asks, 2)
	shadow.begin("follow status").ends(exitSuccess, "silent: ")
	typing("yes\n")
	r.ends(exitSuccess, "Promoted")
	shadow.begin("put k w").ends(exitSuccess)
}
