// Package shell runs shell commands in simulated time: pipes, loops, functions, jobs in the
// background, and files that lie in memory. mvdan.cc/sh parses and expands them. Its interpreter
// is not used, as that needs real goroutines, pipes and clocks, so no two runs would be the same.
//
// Concurrency: each thread of a job is a coroutine. It runs within an event of the clock, until it
// waits. So one thing happens at a time, in an order that the clock decides.
package shell

import (
	"errors"
	"iter"
	"maps"
	"slices"
	"time"
)

// Clock is the simulated time.
type Clock interface {
	// After has fn called in an event of its own, once d has passed.
	After(d time.Duration, fn func())
}

// Command is a program. An error is printed, unless it is an Exit.
type Command func(p *Process, args []string) error

// System is a machine on which shells run.
type System struct {
	// Commands are the programs by their names, and Files the contents by theirs.
	Commands map[string]Command
	Files    map[string][]byte

	clock     Clock
	threads   []*thread // that have not ended
	lastJobID int       // that have begun
	closed    bool
}

// NewSystem returns a machine with the usual small programs.
func NewSystem(clock Clock) *System {
	s := &System{clock: clock, Commands: builtins(), Files: map[string][]byte{}}
	maps.Copy(s.Commands, textTools)
	return s
}

// Close ends all that runs. The clock must not go on after it.
func (s *System) Close() {
	s.closed = true
	for _, t := range slices.Clone(s.threads) {
		t.stop()
	}
}

// Signal is what can be sent to a job. The numbers are Linux's.
type Signal int

// The signals. After Interrupt and Terminate, deferred functions can still wait; after Kill not.
const (
	Interrupt Signal = 2
	Kill      Signal = 9
	Terminate Signal = 15
	Continue  Signal = 18
	Stop      Signal = 19
)

// job is a command line of a terminal, or one in the background: threads that get signals together.
type job struct {
	id      int
	stopped bool
	main    *thread
}

// thread is a coroutine.
type thread struct {
	system *System
	job    *job
	resume func() (struct{}, bool)
	stop   func()
	yield  func(struct{}) bool
	signal Signal // that it has yet to take
	exited bool
	// joiners wait for its end.
	joiners []*thread
}

// maxThreads bounds the threads, against commands that start themselves.
const maxThreads = 200

var errTooManyThreads = errors.New("too many processes: stop them with kill $(jobs -p)")

// startThread runs fn in a new thread of a job; nil: of a new job.
func (s *System) startThread(j *job, fn func(*thread)) *thread {
	t := &thread{system: s, job: j}
	if j == nil {
		s.lastJobID++
		t.job = &job{id: s.lastJobID, main: t}
	}
	t.resume, t.stop = iter.Pull(func(yield func(struct{}) bool) {
		t.yield = yield
		defer t.exit()
		t.handleSignal()
		fn(t)
	})
	s.threads = append(s.threads, t)
	t.wake()
	return t
}

// exit is deferred by each thread. A signal ends a thread by a panic.
func (t *thread) exit() {
	t.exited = true
	t.system.threads = slices.DeleteFunc(t.system.threads, func(o *thread) bool { return o == t })
	for _, o := range t.joiners {
		o.wake()
	}
	if p := recover(); p != nil {
		if _, signalled := p.(Signal); !signalled {
			panic(p)
		}
	}
}

// wake has the thread look again at what it waits for.
func (t *thread) wake() {
	t.system.clock.After(0, func() {
		if !t.job.stopped {
			t.resume()
		}
	})
}

// waitUntil waits for a condition. Whoever makes it true calls wake.
func (t *thread) waitUntil(condition func() bool) {
	for t.handleSignal(); !condition(); t.handleSignal() {
		t.yield(struct{}{})
	}
}

func (t *thread) handleSignal() {
	if t.system.closed {
		panic(Kill)
	}
	if s := t.signal; s != 0 {
		if s != Kill {
			t.signal = 0
		}
		panic(s)
	}
}

func (t *thread) join(o *thread) {
	o.joiners = append(o.joiners, t)
	t.waitUntil(func() bool { return o.exited })
}

// signal sends a signal to all threads of the job.
func (j *job) signal(s Signal) {
	j.stopped = s == Stop
	for _, t := range j.main.system.threads {
		if t.job == j {
			if s != Stop && s != Continue {
				t.signal = s
			}
			t.wake()
		}
	}
}
