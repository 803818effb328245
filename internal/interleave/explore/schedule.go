//go:build detcd_interleave

package explore

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"github.com/petermattis/goid"
)

// Schedule is one run of a scenario.
type Schedule struct {
	seed          uint64
	replayCommand string // without the seed
	scheduleRand  *rand.Rand
	scenarioRand  *rand.Rand
	chooser       chooser
	failure       string
	arrived       chan struct{} // capacity 1; wakes the scheduler
	steps         int
	timeStepOdds  int // time advances at one in this many steps; if 0, only when idle

	mu          sync.Mutex
	exploring   bool
	goroutines  map[int64]*goroutine // by goroutine id
	nameCounts  map[string]int
	parked      []*goroutine // at a scheduling point
	running     int          // goroutines started by Go
	lines       []line
	waiters     []chan struct{} // callers of Wait
	idleWaiters []chan struct{} // callers of Rest
	noTimers    bool
}

// goroutine is a goroutine of the scenario, or a descendant of one.
type goroutine struct {
	number int
	name   string
	resume chan struct{}
	// ready, if not nil, reports whether its next operation can proceed.
	ready func() bool
	stack callStack
	// priority and streak belong to the chooser.
	priority, streak int
}

// A scenario that exceeds these limits has a deadlock or livelock.
const (
	maxSteps = 200_000
	maxTime  = 2 * time.Minute
)

func newSchedule(seed uint64, replayCommand string) *Schedule {
	s := &Schedule{seed: seed, replayCommand: replayCommand, scheduleRand: rand.New(rand.NewPCG(seed, 1)), scenarioRand: rand.New(rand.NewPCG(seed, 2)), goroutines: map[int64]*goroutine{}, nameCounts: map[string]int{}}
	s.chooser = newChooser(s.scheduleRand)
	if s.scheduleRand.IntN(3) > 0 {
		s.timeStepOdds = 10 << s.scheduleRand.IntN(6)
	}
	return s
}

// Explore ends the setup. From then on, goroutines run one at a time.
func (s *Schedule) Explore() {
	s.mu.Lock()
	s.exploring = true
	s.mu.Unlock()
}

// Settle ends the exploration. From then on, all goroutines run freely.
func (s *Schedule) Settle() {
	s.mu.Lock()
	s.exploring = false
	parked := s.parked
	s.parked = nil
	s.mu.Unlock()
	for _, g := range parked {
		g.resume <- struct{}{}
	}
}

// Timeless declares that the scenario never waits for a timer. If no goroutine is runnable before
// Wait or Rest returns, the schedule fails with a lost wakeup.
func (s *Schedule) Timeless() {
	s.mu.Lock()
	s.noTimers = true
	s.mu.Unlock()
}

// Go starts a goroutine of the scenario. Reports show its name.
func (s *Schedule) Go(name string, f func()) {
	s.mu.Lock()
	s.running++
	s.mu.Unlock()
	s.Serve(name, func() {
		defer s.goroutineDone()
		f()
	})
}

// Serve is like Go, but Wait does not wait for the goroutine. The scenario must stop it before
// returning.
func (s *Schedule) Serve(name string, f func()) {
	go func() {
		defer func() {
			if p := recover(); p != nil {
				s.fail(fmt.Sprintf("panic: %v\n%s", p, debug.Stack()))
			}
		}()
		s.mu.Lock()
		s.current(name)
		s.mu.Unlock()
		s.park(nil)
		f()
	}()
}

// goroutineDone records the exit of a goroutine that Go started.
func (s *Schedule) goroutineDone() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	if s.running <= 1 {
		for _, w := range s.waiters {
			close(w)
		}
		s.waiters = nil
	}
	s.wake()
}

// wake wakes the scheduler.
func (s *Schedule) wake() {
	select {
	case s.arrived <- struct{}{}:
	default:
	}
}

// Wait waits for all goroutines that Go started, except the calling scenario.
func (s *Schedule) Wait() {
	s.mu.Lock()
	if s.running <= 1 {
		s.mu.Unlock()
		return
	}
	done := make(chan struct{})
	s.waiters = append(s.waiters, done)
	s.mu.Unlock()
	<-done
	s.park(nil)
}

// Rest waits for quiescence: only a timer could make a goroutine runnable.
func (s *Schedule) Rest() {
	s.mu.Lock()
	done := make(chan struct{})
	s.idleWaiters = append(s.idleWaiters, done)
	s.mu.Unlock()
	s.wake()
	<-done
}

// Draw returns a seeded random number below n. With several goroutines, the draws depend on the
// schedule.
func (s *Schedule) Draw(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.scenarioRand.IntN(n)
}

// Steps returns the number of scheduling steps so far. It is a logical clock.
func (s *Schedule) Steps() int { return s.steps }

// Note adds a line to the report, under the calling goroutine's name.
func (s *Schedule) Note(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.exploring {
		s.lines = append(s.lines, line{g: s.current(""), text: fmt.Sprintf(format, args...)})
	}
}

// Errorf records an invariant violation, and lets the scenario continue. Only the first is
// reported.
func (s *Schedule) Errorf(format string, args ...any) { s.fail(fmt.Sprintf(format, args...)) }

func (s *Schedule) fail(reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure == "" {
		s.failure = reason
	}
}

// current returns the calling goroutine, and registers it if it is new. The caller holds s.mu.
func (s *Schedule) current(name string) *goroutine {
	id := goid.Get()
	g := s.goroutines[id]
	if g == nil {
		if name == "" {
			name = entryFunction()
		}
		s.nameCounts[name]++
		if s.nameCounts[name] > 1 {
			name = fmt.Sprint(name, " ", s.nameCounts[name])
		}
		g = &goroutine{number: len(s.goroutines), name: name, resume: make(chan struct{})}
		s.chooser.assignPriority(g, s.scheduleRand)
		s.goroutines[id] = g
	}
	return g
}

// park implements interleave.Reached.
func (s *Schedule) park(ready func() bool) (explored bool) {
	s.mu.Lock()
	if !s.exploring {
		s.mu.Unlock()
		return false
	}
	g := s.current("")
	g.ready = ready
	g.stack.capture()
	s.parked = append(s.parked, g)
	s.mu.Unlock()
	s.wake()
	<-g.resume
	return true
}

// schedule runs goroutines one at a time, until the scenario ends.
func (s *Schedule) schedule() {
	start := time.Now()
	for {
		synctest.Wait()
		// Drain the wakeup: runnable sees all parked goroutines.
		select {
		case <-s.arrived:
		default:
		}
		runnable, finished := s.runnable()
		switch {
		case finished:
			s.Settle() // for goroutines that exit after a timer
			return
		case s.steps > maxSteps || time.Since(start) > maxTime:
			// The goroutines stay parked, so synctest detects a deadlock.
			s.fail(fmt.Sprintf("the scenario has not ended after %d steps and %v\n%s", s.steps, time.Since(start), bubbleStacks()))
			return
		case len(runnable) == 0:
			if !s.sleep() {
				return
			}
		case s.timeStepOdds > 0 && s.scheduleRand.IntN(s.timeStepOdds) == 0:
			s.advanceTime()
		default:
			s.steps++
			g := s.chooser.choose(runnable, s.scheduleRand)
			s.recordStep(g)
			g.resume <- struct{}{}
		}
	}
}

// sleep lets time pass until a goroutine reaches a scheduling point. It returns false if Timeless
// forbids that.
func (s *Schedule) sleep() bool {
	s.mu.Lock()
	idleWaiters := s.idleWaiters
	s.idleWaiters = nil
	stuck := len(idleWaiters) == 0 && s.noTimers && s.exploring
	s.mu.Unlock()
	for _, w := range idleWaiters {
		close(w)
	}
	switch {
	case len(idleWaiters) > 0:
		return true
	case stuck:
		s.fail("no goroutine is runnable: lost wakeup\n" + bubbleStacks())
		return false
	}
	select {
	case <-s.arrived:
	case <-time.After(maxTime):
	}
	return true
}

// advanceTime lets timers fire while goroutines are parked.
func (s *Schedule) advanceTime() {
	d := time.Microsecond << s.scheduleRand.IntN(18)
	s.mu.Lock()
	s.lines = append(s.lines, line{text: fmt.Sprint("time advances by ", d)})
	s.mu.Unlock()
	time.Sleep(d)
}

// runnable returns the runnable goroutines in a fixed order, and whether all have exited.
func (s *Schedule) runnable() (runnable []*goroutine, finished bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.parked {
		if g.ready == nil || g.ready() {
			runnable = append(runnable, g)
		}
	}
	slices.SortFunc(runnable, func(a, b *goroutine) int { return cmp.Compare(a.number, b.number) })
	return runnable, s.running == 0 && len(s.parked) == 0
}

// recordStep removes g from the parked goroutines, and logs its step.
func (s *Schedule) recordStep(g *goroutine) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.parked = slices.DeleteFunc(s.parked, func(other *goroutine) bool { return other == g })
	s.lines = append(s.lines, line{g: g, stack: g.stack})
}
