package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// story is a script of commands, testdata/NAME.txt, and a tape of what came of them, testdata/NAME.json.
type story string

const (
	commands story = "commands"
	users    story = "users" // authentication, from no user to the last one deleted
)

var stories = []story{commands, users}

// tool is detcdctl, in a way that shows all that a story is about.
func (s story) tool(t *testing.T) tool {
	tl := ourTool(t)
	tl.inProcess = step.isPlain
	if s == users { // no signals there, and no commands that commands run
		tl.inProcess = func(s step) bool { return !s.Terminal }
	}
	return tl
}

func (s story) script() string { return filepath.Join("testdata", string(s)+".txt") }
func (s story) tape() string   { return filepath.Join("testdata", string(s)+".json") }

// step is one command of a script:
//
//	$ put foo bar                     the arguments; words as in a shell, without variables and globs, but $LEASE1, $MEMBER and $EP are filled in,
//	                                  and $PEER and $MOVED: addresses where nobody listens, for a member that is added and never starts
//	< a line of standard input
//	$ ETCDCTL_WRITE_OUT=json get foo  variables before the arguments
//	$ interrupt 2 watch foo           SIGTERM after two lines; standard input stays open until then
//	$ live snapshot save $TMP/db      not on the tape, as the answer is too long for it, or detcdctl makes further calls
//	$ terminal --user=a get foo       standard input and output are a terminal; a line of input is typed when the command asks, ^C is that key
type step struct {
	Args      []string
	Env       []string `json:",omitempty"`
	Stdin     string   `json:",omitempty"`
	Interrupt int      `json:",omitempty"` // after so many lines of output
	Terminal  bool     `json:",omitempty"`
	live      bool
	where     string // file and line
}

// isPlain says whether a process of its own would show nothing more of a step. It does of signals, a
// terminal, the environment, and commands that a command runs.
func (s step) isPlain() bool {
	return s.Interrupt == 0 && !s.Terminal && len(s.Env) == 0 && !slices.ContainsFunc(s.Args, func(word string) bool {
		return slices.Contains([]string{"watch", "lock", "elect"}, word) || strings.HasPrefix(word, "--endpoints")
	})
}

func (s step) name() string { return filepath.Base(s.where) + " " + strings.Join(s.Args, " ") }

// outcome is what a caller sees of a command.
type outcome struct {
	Stdout string
	Stderr string // its lastWord
	Exit   int    // -2: ended by SIGTERM
}

const killed = -2

func (s story) steps(t *testing.T) (steps []step) {
	t.Helper()
	text, err := os.ReadFile(s.script())
	if err != nil {
		t.Fatal(err)
	}
	for i, line := range strings.Split(string(text), "\n") {
		where := fmt.Sprintf("%s:%d", s.script(), i+1)
		command, isCommand := strings.CutPrefix(line, "$ ")
		input, isInput := strings.CutPrefix(line, "<")
		switch {
		case isCommand:
			steps = append(steps, newStep(t, command, where))
		case isInput:
			steps[len(steps)-1].Stdin += strings.TrimPrefix(input, " ") + "\n"
		case line != "" && !strings.HasPrefix(line, "#"):
			t.Fatalf("%s: neither a remark nor a command: %q", where, line)
		}
	}
	return steps
}

func newStep(t *testing.T, command, where string) step {
	t.Helper()
	s := step{where: where}
	args := shellWords(command)
	for len(args) > 0 && strings.HasPrefix(args[0], "ETCDCTL_") {
		s.Env = append(s.Env, args[0])
		args = args[1:]
	}
	if args[0] == "live" {
		s.live, args = true, args[1:]
	}
	if args[0] == "terminal" {
		s.Terminal, args = true, args[1:]
	}
	if args[0] == "interrupt" {
		n, err := strconv.Atoi(args[1])
		if err != nil {
			t.Fatalf("%s: %v", where, err)
		}
		s.Interrupt, args = n, args[2:]
	}
	s.Args = args
	return s
}

var shellWord = regexp.MustCompile(`'[^']*'|\S+`)

func shellWords(line string) []string {
	found := shellWord.FindAllString(line, -1)
	for i, w := range found {
		if w[0] == '\'' {
			found[i] = w[1 : len(w)-1]
		}
	}
	return found
}

// tool is a command line under test: a binary, or this test's own.
type tool struct {
	path      string
	env       []string
	name      string          // that it is started by
	inProcess func(step) bool // of which steps a process of its own would show nothing more: those are ten times as fast. Nil: of none
}

func ourTool(t *testing.T) tool {
	t.Helper()
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return tool{path: path, env: []string{asCommand + "=1", "GORACE=atexit_sleep_ms=0"}, name: "etcdctl"} // a process built with -race rests for a second otherwise
}

func stockTool(t *testing.T) tool {
	t.Helper()
	path, err := processtest.StockEtcd.Build("etcdctl")
	if err != nil {
		t.Skipf("no stock etcdctl to compare with (the tape still is): %v", err)
	}
	return tool{path: path, name: "etcdctl"}
}

// nobody stands in scripts and on tapes for an address where nobody listens.
var nobody = regexp.MustCompile(`127\.0\.0\.1:1\b`)

// run runs one step against an endpoint.
func (tl tool) run(t *testing.T, s step, endpoint string) outcome {
	t.Helper()
	if !slices.ContainsFunc(s.Args, nobody.MatchString) {
		return tl.runFilled(t, s, endpoint)
	}
	address := refusing(t)
	s.Args = slices.Clone(s.Args)
	for i := range s.Args {
		s.Args[i] = nobody.ReplaceAllString(s.Args[i], address)
	}
	o := tl.runFilled(t, s, endpoint)
	o.Stdout = strings.ReplaceAll(o.Stdout, address, "127.0.0.1:1")
	o.Stderr = strings.ReplaceAll(o.Stderr, address, "127.0.0.1:1")
	return o
}

// runFilled is run for a step without nobody.
func (tl tool) runFilled(t *testing.T, s step, endpoint string) outcome {
	t.Helper()
	if tl.inProcess != nil && tl.inProcess(s) {
		return tl.runInProcess(t, s, endpoint)
	}
	ctx, cancel := context.WithTimeout(context.Background(), suite.Timeout())
	defer cancel()
	c := tl.command(ctx, s, endpoint)
	var stderr bytes.Buffer
	c.Stderr = &stderr
	var stdout string
	if s.Terminal {
		stdout = runOnTerminal(t, c, s.Stdin)
	} else {
		stdout = runPiped(t, c, s)
	}
	if ctx.Err() != nil {
		t.Errorf("%s: etcdctl %q: still not done after %v\n%s%s", s.where, s.Args, suite.Timeout(), stdout, stderr.String())
	}
	code := c.ProcessState.ExitCode()
	if status, ok := c.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		code = killed
	}
	return outcome{stdout, lastWord(stderr.String()), code}
}

func (tl tool) runInProcess(t *testing.T, s step, endpoint string) outcome {
	t.Helper()
	a, stdout, stderr := inProcess(tl.name, append([]string{"ETCDCTL_ENDPOINTS=" + endpoint}, s.Env...)...)
	a.stdin = strings.NewReader(s.Stdin)
	ended := make(chan int, 1)
	go func() { ended <- a.run(s.Args) }()
	select {
	case code := <-ended:
		return outcome{stdout.String(), lastWord(stderr.String()), code}
	case <-time.After(suite.Timeout()):
		t.Errorf("%s: etcdctl %q: still not done after %v", s.where, s.Args, suite.Timeout())
		return outcome{}
	}
}

func (tl tool) command(ctx context.Context, s step, endpoint string) *exec.Cmd {
	c := exec.CommandContext(ctx, tl.path)
	c.Args = append([]string{tl.name}, s.Args...)
	c.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, envPrefix) }), tl.env...)
	c.Env = append(c.Env, s.Env...)
	if !slices.ContainsFunc(append(slices.Clone(s.Args), s.Env...), func(w string) bool {
		return strings.HasPrefix(w, "--endpoints") || strings.HasPrefix(w, "ETCDCTL_ENDPOINTS")
	}) {
		c.Env = append(c.Env, "ETCDCTL_ENDPOINTS="+endpoint)
	}
	return c
}

// runPiped runs a command as scripts do, and returns its output.
func runPiped(t *testing.T, c *exec.Cmd, s step) string {
	t.Helper()
	in, err := c.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout := &countedLines{enough: make(chan struct{}), want: s.Interrupt}
	c.Stdout = stdout
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	_, _ = io.WriteString(in, s.Stdin) // a command need not read it
	if s.Interrupt == 0 {
		in.Close()
	} else {
		gone := make(chan struct{})
		defer close(gone)
		go func() {
			select {
			case <-stdout.enough:
				_ = c.Process.Signal(syscall.SIGTERM)
			case <-gone:
			}
		}()
	}
	err = c.Wait()
	in.Close()
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatal(err)
	}
	return stdout.got.String()
}

// countedLines closes enough when it has got so many lines.
type countedLines struct {
	got    bytes.Buffer
	want   int
	enough chan struct{}
	told   bool
}

func (w *countedLines) Write(p []byte) (int, error) {
	n, err := w.got.Write(p)
	if !w.told && w.want > 0 && bytes.Count(w.got.Bytes(), []byte("\n")) >= w.want {
		w.told = true
		close(w.enough)
	}
	return n, err
}

// lastWord is the line of standard error that scripts look at: the last that begins with Error:, or the last apart from log lines, and from what
// stty says when etcdctl asks for a password and there is no terminal.
func lastWord(stderr string) (last string) {
	for line := range strings.Lines(stderr) {
		line = strings.TrimSuffix(line, "\n")
		if strings.HasPrefix(line, "Error:") {
			last = line
		}
		if line != "" && !strings.HasPrefix(line, `{"level":`) && !strings.HasPrefix(line, "stty: ") && !strings.HasPrefix(last, "Error:") {
			last = line
		}
	}
	return last
}

// names are ids that a run has come across; later steps use them as $NAME.
type names map[string]string

var (
	grantedLease = regexp.MustCompile(`^lease ([0-9a-f]{16}) granted with TTL`)
	listedMember = regexp.MustCompile(`^([0-9a-f]+), started, `)
	addedMember  = regexp.MustCompile(`^Member +([0-9a-f]+) added`)
)

// learn takes ids from the first line that a command printed.
func (n names) learn(stdout string) {
	if m := grantedLease.FindStringSubmatch(stdout); m != nil {
		n["LEASE"+strconv.Itoa(n.count("LEASE")+1)] = m[1]
	}
	if m := listedMember.FindStringSubmatch(stdout); m != nil {
		n["MEMBER"] = m[1]
	}
	if m := addedMember.FindStringSubmatch(stdout); m != nil {
		n["ADDED"] = m[1]
	}
}

func (n names) count(prefix string) (count int) {
	for name := range n {
		if strings.HasPrefix(name, prefix) {
			count++
		}
	}
	return count
}

// fill puts ids in the place of their names.
func (n names) fill(s step) step {
	s.Args, s.Env = slices.Clone(s.Args), slices.Clone(s.Env)
	for name, id := range n {
		for _, words := range [][]string{s.Args, s.Env} {
			for i := range words {
				words[i] = strings.ReplaceAll(words[i], "$"+name, id)
			}
		}
		s.Stdin = strings.ReplaceAll(s.Stdin, "$"+name, id)
	}
	return s
}

// skipWithoutSignals skips a test that interrupts commands where there are no signals.
func skipWithoutSignals(t *testing.T) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("interrupts commands by signals")
	}
}
