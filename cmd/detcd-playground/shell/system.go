// Package shell runs shell commands in simulated time, with pipes, loops, functions, background
// jobs and in-memory files. mvdan.cc/sh parses and expands them. Its interpreter needs real
// goroutines, pipes and clocks, so it would not be deterministic.
//
// Concurrency: each thread of a job is a coroutine. It runs within a clock event until it waits. So
// one thread runs at a time, in the clock's order.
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
	// After calls fn in its own event, after d.
	After(d time.Duration, fn func())
}

// Command is a program. An error is printed, unless it is an Exit.
type Command func(p *Process, args []string) error

// System is a machine on which shells run.
type System struct {
	// Commands and Files are indexed by name.
	Commands map[string]Command
	Files    map[string][]byte

	clock     Clock
	threads   []*thread // live threads
	lastJobID int
	closed    bool
}

// NewSystem returns a machine with the usual small programs.
func NewSystem(clock Clock) *System {
	s := &System{clock: clock, Commands: builtins(), Files: map[string][]byte{}}
	maps.Copy(s.Commands, textTools)
	return s
}

// Close stops all threads. The clock must not advance afterwards.
func (s *System) Close() {
	s.closed = true
	for _, t := range slices.Clone(s.threads) {
		t.stop()
	}
}

// Signal is a signal for a job. The numbers are Linux's.
type Signal int

// The signals. A command's deferred functions can still wait after Interrupt and Terminate, but not
// after Kill.
const (
	Interrupt Signal = 2
	Kill      Signal = 9
	Terminate Signal = 15
	Continue  Signal = 18
	Stop      Signal = 19
)

// job is a foreground or background command line. Its threads receive signals together.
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
	signal Signal // pending
	exited bool
	// joiners wait for its exit.
	joiners []*thread
}

// maxThreads guards against fork bombs.
const maxThreads = 200

var errTooManyThreads = errors.New("too many processes: stop them with kill $(jobs -p)")

// startThread runs fn in a new thread of j, or of a new job if j is nil.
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

// exit is deferred by each thread. It recovers from the panic that delivers a signal.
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

// wake schedules the thread to recheck its condition.
func (t *thread) wake() {
	t.system.clock.After(0, func() {
		if !t.job.stopped {
			t.resume()
		}
	})
}

// waitUntil waits for a condition. The code that makes it true must call wake.
func (t *thread) waitUntil(condition func() bool) {
	t.handleSignal()
	for !condition() {
		t.yield(struct{}{})
		t.handleSignal()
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
