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
	replayCommand string     // the command that runs it again, without its seed
	scheduleRand  *rand.Rand // the schedule's
	scenarioRand  *rand.Rand // the scenario's
	chooser       chooser
	failure       string
	arrived       chan struct{} // capacity 1: somebody has come to a point
	steps         int
	timeStepOdds  int // time passes at one of so many steps; 0: only when nobody can go on

	mu          sync.Mutex
	exploring   bool
	goroutines  map[int64]*goroutine // by their ids
	nameCounts  map[string]int
	parked      []*goroutine // at a point
	running     int          // that Go has started
	lines       []line
	waiters     []chan struct{} // of Wait
	idleWaiters []chan struct{} // of Rest
	noTimers    bool
}

// goroutine is one of the scenario's, or one that these have started.
type goroutine struct {
	number int
	name   string
	resume chan struct{}
	// ready says whether it can do what it is about to do; nil: it can.
	ready func() bool
	at    callStack
	// priority and streak belong to the chooser.
	priority, streak int
}

// Bounds of a schedule. A scenario that does not come to its end within them has goroutines that wait for ever, or go round in circles.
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

// Explore ends the set-up: from here on goroutines go on one at a time.
func (s *Schedule) Explore() {
	s.mu.Lock()
	s.exploring = true
	s.mu.Unlock()
}

// Settle ends the exploration: all goroutines go on as they like. What comes after it is no part of the schedule.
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

// Timeless says that nothing in this scenario has to wait for a timer. So it is a failure if nobody can go on before Wait or Rest returns: somebody was not woken.
func (s *Schedule) Timeless() {
	s.mu.Lock()
	s.noTimers = true
	s.mu.Unlock()
}

// Go starts a goroutine of the scenario. Its name is what the schedule calls it.
func (s *Schedule) Go(name string, f func()) {
	s.mu.Lock()
	s.running++
	s.mu.Unlock()
	s.Serve(name, func() {
		defer s.goroutineDone()
		f()
	})
}

// Serve is Go for a goroutine that serves others, and that Wait does not wait for. Whatever stops it has to come before the scenario returns.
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

// goroutineDone notes that a goroutine of the scenario has come to its end.
func (s *Schedule) goroutineDone() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running--; s.running <= 1 {
		for _, w := range s.waiters {
			close(w)
		}
		s.waiters = nil
	}
	s.wake()
}

// wake tells the scheduler to look who can go on.
func (s *Schedule) wake() {
	select {
	case s.arrived <- struct{}{}:
	default:
	}
}

// Wait waits until all that Go has started have ended, but for the scenario itself, which calls Wait.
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

// Rest waits until nobody can go on, but by the end of a timer: all that was begun has been done.
func (s *Schedule) Rest() {
	s.mu.Lock()
	done := make(chan struct{})
	s.idleWaiters = append(s.idleWaiters, done)
	s.mu.Unlock()
	s.wake()
	<-done
}

// Draw returns a number below n, by the seed. The scenario draws what it does with it. Draws of different goroutines depend on the schedule.
func (s *Schedule) Draw(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.scenarioRand.IntN(n)
}

// Steps is how many times a goroutine went on. It orders what happens in the scenario.
func (s *Schedule) Steps() int { return s.steps }

// Note adds a line to the schedule: what the goroutine that calls it does or has got.
func (s *Schedule) Note(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.exploring {
		s.lines = append(s.lines, line{g: s.current(""), text: fmt.Sprintf(format, args...)})
	}
}

// Errorf says that a promise was broken. The first one counts. It ends nothing.
func (s *Schedule) Errorf(format string, args ...any) { s.fail(fmt.Sprintf(format, args...)) }

func (s *Schedule) fail(reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure == "" {
		s.failure = reason
	}
}

// current returns the goroutine that calls it. s.mu is held.
func (s *Schedule) current(name string) *goroutine {
	id := goid.Get()
	g := s.goroutines[id]
	if g == nil {
		if name == "" {
			name = entryFunction()
		}
		if s.nameCounts[name]++; s.nameCounts[name] > 1 {
			name = fmt.Sprint(name, " ", s.nameCounts[name])
		}
		g = &goroutine{number: len(s.goroutines), name: name, resume: make(chan struct{})}
		s.chooser.assignPriority(g, s.scheduleRand)
		s.goroutines[id] = g
	}
	return g
}

// park is interleave.Reached.
func (s *Schedule) park(ready func() bool) (explored bool) {
	s.mu.Lock()
	if !s.exploring {
		s.mu.Unlock()
		return false
	}
	g := s.current("")
	g.ready = ready
	g.at.capture()
	s.parked = append(s.parked, g)
	s.mu.Unlock()
	s.wake()
	<-g.resume
	return true
}

// schedule lets goroutines go on, one after the other, until the scenario has ended.
func (s *Schedule) schedule() {
	start := time.Now()
	for {
		synctest.Wait()
		// Whoever has come meanwhile is seen below.
		select {
		case <-s.arrived:
		default:
		}
		runnable, finished := s.runnable()
		switch {
		case finished:
			s.Settle() // for those who only wait for a timer to end
			return
		case s.steps > maxSteps || time.Since(start) > maxTime:
			// The others stay where they are. So synctest finds that they wait for ever.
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

// sleep waits until somebody comes to a point: time passes until then. It reports false where nobody may have to wait for that.
func (s *Schedule) sleep() bool {
	s.mu.Lock()
	idleWaiters := s.idleWaiters
	s.idleWaiters = nil
	stuck := len(idleWaiters) == 0 && s.noTimers && s.exploring
	s.mu.Unlock()
	for _, r := range idleWaiters {
		close(r)
	}
	switch {
	case len(idleWaiters) > 0:
		return true
	case stuck:
		s.fail("nobody can go on: somebody was not woken\n" + bubbleStacks())
		return false
	}
	select {
	case <-s.arrived:
	case <-time.After(maxTime):
	}
	return true
}

// advanceTime lets timers run out while goroutines are held up.
func (s *Schedule) advanceTime() {
	d := time.Microsecond << s.scheduleRand.IntN(18)
	s.mu.Lock()
	s.lines = append(s.lines, line{text: fmt.Sprint(d, " pass")})
	s.mu.Unlock()
	time.Sleep(d)
}

// runnable are the goroutines that can go on, in a fixed order. over says that all have ended.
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

// recordStep takes a goroutine off the list of those that are ready.
func (s *Schedule) recordStep(g *goroutine) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.parked = slices.DeleteFunc(s.parked, func(r *goroutine) bool { return r == g })
	s.lines = append(s.lines, line{g: g, at: g.at})
}
