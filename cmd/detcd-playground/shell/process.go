package shell

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

// Process is a command's execution context. Any method that waits may panic on a signal, so
// commands clean up in deferred functions.
type Process struct {
	*System
	Stdout, Stderr io.Writer

	stdin  *pipe
	thread *thread
	args   []string // $1 and so on
	depth  int      // call depth
	*scope
}

// scope is the state that a subshell copies. All variables count as exported.
type scope struct {
	variables map[string]string
	functions map[string]*syntax.Stmt
	children  []*job
	status    int
}

// Exit is an exit status without an error message.
type Exit int

func (e Exit) Error() string { return "exit status " + strconv.Itoa(int(e)) }

// subshell returns a process with a copy of p's scope.
func (p *Process) subshell() *Process {
	sub := *p
	sub.scope = &scope{maps.Clone(p.variables), maps.Clone(p.functions), slices.Clone(p.children), p.status}
	return &sub
}

// With returns a process that has a variable set.
func (p *Process) With(name, value string) *Process {
	sub := p.subshell()
	sub.variables[name] = value
	return sub
}

// Variable returns a variable's value.
func (p *Process) Variable(name string) string { return p.variables[name] }

// Wait calls begin, and blocks until done is called.
func (p *Process) Wait(begin func(done func())) {
	t, finished := p.thread, false
	t.handleSignal()
	begin(func() {
		finished = true
		t.wake()
	})
	t.waitUntil(func() bool { return finished })
}

// Sleep lets simulated time pass.
func (p *Process) Sleep(d time.Duration) { p.Wait(func(done func()) { p.clock.After(d, done) }) }

// Go runs fn in a new thread of the same job, until it returns or stop is called.
func (p *Process) Go(fn func(*Process)) (stop func()) {
	t := p.spawn(p.thread.job, fn)
	return func() {
		t.signal = Terminate
		t.wake()
	}
}

// spawn runs fn in a subshell, in a new thread of j, or of a new job if j is nil.
func (p *Process) spawn(j *job, fn func(*Process)) *thread {
	sub := p.subshell()
	sub.thread = p.startThread(j, func(*thread) { fn(sub) })
	return sub.thread
}

// Read reads the standard input, a line at most.
func (p *Process) Read(b []byte) (int, error) { return p.stdin.read(p.thread, b) }

// environment adapts the variables to package expand.
type environment struct{ *Process }

func (e environment) Get(name string) expand.Variable {
	value, set := e.variables[name]
	switch n, err := strconv.Atoi(name); {
	case name == "@" || name == "*":
		return expand.Variable{Set: true, Kind: expand.Indexed, List: append([]string{}, e.args...)}
	case name == "?":
		value, set = strconv.Itoa(e.status), true
	case name == "#":
		value, set = strconv.Itoa(len(e.args)), true
	case err == nil && 0 < n && n <= len(e.args):
		value, set = e.args[n-1], true
	case strings.HasPrefix(name, "HOME "): // else ~root would be looked up on the real machine
		value, set = "~"+strings.TrimPrefix(name, "HOME "), true
	}
	if !set {
		return expand.Variable{}
	}
	return expand.Variable{Set: true, Kind: expand.String, Str: value}
}

func (e environment) Each(fn func(string, expand.Variable) bool) {
	for _, name := range slices.Sorted(maps.Keys(e.variables)) {
		if !fn(name, e.Get(name)) {
			return
		}
	}
}

func (e environment) Set(name string, v expand.Variable) error {
	if len(v.Str) > maxBytes {
		return fmt.Errorf("%s: %w", name, errTooLarge)
	}
	e.variables[name] = v.Str
	return nil
}
