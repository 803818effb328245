//go:build !wasm || detcd_replay

package detcdtest

import (
	"fmt"
	"math"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// replaying holds under "detcd-sim replay". There the whole process has a virtual clock, so Run
// needs no bubble, and has none of its restrictions.
const replaying = runtime.GOARCH == "wasm"

// shutdownGrace is the virtual time that goroutines get to exit after a seed.
const shutdownGrace = time.Minute

// Run calls f with a new cluster for each seed, in a subtest named "seed=N". It stops at the first
// seed that fails. It then reruns the calling test in new processes, to find the fewest faults of
// [Cluster.InjectFaults] that fail it, and prints their timeline and the command that reruns it.
//
// f runs in a synctest bubble, whose clock advances only when all its goroutines are blocked on
// each other or on timers. So create the program's clients and channels inside f, and stop its
// goroutines with t.Context. If a mutex, a socket or a busy loop stops the clock, a watchdog fails
// the test and prints the stack. f must not call t.Run or t.Parallel, but Run's caller may.
func Run(t *testing.T, config Config, f func(t *testing.T, c *Cluster)) {
	t.Helper()
	s := config.resolve(t)
	for range s.Seeds {
		r := &seedRun{settings: s, body: f, report: newReport(t, s)}
		if !t.Run(fmt.Sprint("seed=", s.Seed), r.run) {
			return
		}
		s.Seed++
	}
}

// Start returns a cluster that runs in real time, and whose hosts reach it by loopback ports. It
// stops when the test ends. Use it for programs that cannot run in a synctest bubble: those that
// open their own sockets, run as other processes, or hold a mutex during a call.
func Start(t testing.TB, config Config) *Cluster {
	t.Helper()
	s := config.resolve(t)
	report := newReport(t, s)
	t.Cleanup(func() { report.print(t) })
	c := newCluster(t, s, report)
	c.listens = true
	t.Cleanup(c.close)
	return c
}

// seedRun is one seed of Run.
type seedRun struct {
	settings
	body   func(*testing.T, *Cluster)
	report *report
	// The watchdog reads these from outside the bubble.
	bubble  atomic.Pointer[string]
	cluster atomic.Pointer[Cluster]
	ended   atomic.Bool
	// skipped passes t.Skip on, as synctest does not.
	skipped bool
}

func (r *seedRun) run(t *testing.T) {
	t.Cleanup(func() { r.explain(t) })
	if replaying {
		r.test(t)
		return
	}
	// A stalled bubble cannot be stopped. It has its own goroutine, so that it can be abandoned.
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer r.recoverLeak(t)
		synctest.Test(t, r.test)
	}()
	if r.stalls(done) {
		r.report.fail(t, r.explainStall())
		r.report.abandoned.Store(true)
	} else if r.skipped {
		t.SkipNow()
	}
}

// explain prints the report of a failed seed, with as few seeded faults as possible. A rerun shows
// exactly what it has selected, and a stall would cost each trial the watchdog's time.
func (r *seedRun) explain(t *testing.T) {
	r.report.end()
	shrinks := r.shrinkTime > 0 && !replaying && !r.rerun && r.faults == nil
	if !t.Failed() || !shrinks || r.report.abandoned.Load() || !printShrunk(t, r.report) {
		r.report.print(t)
	}
}

// test runs the body on a goroutine of its own, so that a timeout can end the seed without it.
func (r *seedRun) test(t *testing.T) {
	self := currentGoroutine()
	r.bubble.Store(&self.bubble)
	t.Cleanup(func() { time.Sleep(shutdownGrace) })
	c := newCluster(t, r.settings, r.report)
	r.cluster.Store(c)
	t.Cleanup(c.close)
	// A cleanup function that waits forever would keep the cluster ticking. Closing that either
	// releases the function, or lets synctest see the deadlock.
	stuck := time.AfterFunc(math.MaxInt64, func() {
		r.failTimeout(t, self.id)
		_ = c.live.Close() // c.close reports the error
	})
	t.Cleanup(func() { stuck.Stop() })
	defer r.ended.Store(true)
	defer r.report.end()
	defer stuck.Reset(r.Timeout)
	defer r.report.parkIfAbandoned()

	done, id := make(chan struct{}), make(chan string, 1)
	go func() {
		defer close(done)
		defer func() {
			if p := recover(); p != nil {
				r.report.fail(t, fmt.Sprintf("panic: %v\n\n%s", p, debug.Stack()))
			}
		}()
		id <- currentGoroutine().id
		r.body(t, c)
	}()
	select {
	case <-done:
		r.skipped = t.Skipped()
	case <-c.live.Done(): // c.close reports why
	case <-time.After(r.Timeout):
		r.failTimeout(t, <-id)
	}
}

func (r *seedRun) failTimeout(t *testing.T, goroutineID string) {
	r.report.fail(t, fmt.Sprintf("the test is still running after %v of virtual time, at\n%s"+
		"If it should take that long, raise Config.Timeout.", r.Timeout, locate(goroutineID)))
}

// recoverLeak handles synctest's panic about goroutines that outlive a bubble. Many libraries leave
// some. Their clock has stopped, so they never run again, and only cost memory.
func (r *seedRun) recoverLeak(t *testing.T) {
	p := recover()
	if p == nil {
		return
	}
	r.report.parkIfAbandoned()
	if err, ok := p.(error); !ok || !strings.HasPrefix(err.Error(), "deadlock: ") {
		panic(p)
	}
	if !strings.Contains(fmt.Sprint(p), "has exited") { // a cleanup function is stuck
		r.report.fail(t, fmt.Sprintf("%v:\n%s", p, list(inBubble(*r.bubble.Load()))))
	} else if testing.Verbose() {
		t.Logf("detcdtest: these goroutines outlived the test:\n%s",
			list(inBubble(*r.bubble.Load())))
	}
}
