package main

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// haveTerminals says that tests can make terminals.
const haveTerminals = true

// echoes says whether a terminal shows what is typed.
func echoes(t *testing.T, terminal *os.File) bool {
	t.Helper()
	state, err := unix.IoctlGetTermios(int(terminal.Fd()), unix.TCGETS)
	if err != nil {
		t.Fatal(err)
	}
	return state.Lflag&unix.ECHO != 0
}

// screenText is what a terminal shows.
type screenText struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *screenText) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *screenText) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// runOnTerminal runs a command whose standard input is a terminal. Its outputs are, too, if nothing else is set. A line of input is typed when the
// command asks for one and the terminal does not show it. It returns what the terminal showed.
func runOnTerminal(t *testing.T, c *exec.Cmd, input string) string {
	t.Helper()
	person, command := processtest.Terminal(t)
	c.Stdin = command
	if c.Stdout == nil {
		c.Stdout = command
	}
	if c.Stderr == nil {
		c.Stderr = command
	}
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true} // its keys make signals
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	var shown screenText
	read := make(chan struct{})
	go func() {
		defer close(read)
		for b := make([]byte, 4096); ; { // ends with an error when nobody has the command's side open
			n, err := person.Read(b)
			_, _ = shown.Write(b[:n])
			if err != nil {
				return
			}
		}
	}()
	ended := make(chan error, 1)
	go func() { ended <- c.Wait() }()
	err := typeWhenAsked(t, person, &shown, strings.Split(strings.TrimSuffix(input, "\n"), "\n"), ended)
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatal(err)
	}
	if !echoes(t, person) {
		t.Error("the terminal no longer shows what is typed")
	}
	command.Close()
	<-read
	return shown.String()
}

// typeWhenAsked types the lines and waits for the command to end.
func typeWhenAsked(t *testing.T, person *os.File, shown *screenText, lines []string, ended <-chan error) error {
	t.Helper()
	look := time.NewTicker(time.Millisecond)
	defer look.Stop()
	for asked := 1; len(lines) > 0; {
		select {
		case err := <-ended:
			return err
		case <-look.C:
		}
		if strings.Count(shown.String(), ": ") < asked || echoes(t, person) {
			continue
		}
		line := lines[0] + "\n"
		if lines[0] == "^C" {
			line = "\x03"
		}
		if _, err := person.WriteString(line); err != nil {
			t.Fatal(err)
		}
		lines = lines[1:]
		asked++
	}
	return <-ended
}

// live runs a command on a terminal within the test, presses the keys as the texts show that they wait for, and returns all that the terminal has shown.
func (a *app) live(t *testing.T, args []string, keys []keyPress) string {
	t.Helper()
	person, command := processtest.Terminal(t)
	a.stdin, a.stdout, a.terminal = command, command, true
	var shown screenText
	read := make(chan struct{})
	go func() {
		defer close(read)
		for b := make([]byte, 4096); ; {
			n, err := person.Read(b)
			_, _ = shown.Write(b[:n])
			if err != nil {
				return
			}
		}
	}()
	ended := make(chan int, 1)
	go func() { ended <- a.run(args) }()
	waitLimit := time.After(suite.Timeout())
	for _, k := range keys {
		for !strings.Contains(shown.String(), k.shows) {
			select {
			case code := <-ended:
				t.Fatalf("exit %d: %s", code, shown.String())
			case <-waitLimit:
				t.Fatalf("%q does not show: %q", k.shows, shown.String())
			case <-time.After(time.Millisecond):
			}
		}
		if _, err := person.WriteString(k.key); err != nil {
			t.Fatal(err)
		}
	}
	select {
	case code := <-ended:
		if code != exitSuccess {
			t.Errorf("exit %d", code)
		}
	case <-waitLimit:
		t.Fatal("it does not end")
	}
	if !echoes(t, person) {
		t.Error("the terminal no longer shows what is typed")
	}
	for !strings.HasSuffix(shown.String(), leaveScreen) {
		select {
		case <-waitLimit:
			t.Fatalf("it leaves %q", shown.String())
		case <-time.After(time.Millisecond):
		}
	}
	text := shown.String()
	if _, err := person.WriteString("\n"); err != nil { // the last read ends with it
		t.Fatal(err)
	}
	command.Close()
	<-read
	return text
}
