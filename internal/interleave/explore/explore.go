//go:build detcd_interleave

package explore

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/detcd/detcd/internal/interleave"
)

var (
	schedules    = flag.Int("schedules", 0, "number of schedules per scenario; 0 uses each test's default")
	onlySchedule = flag.Uint64("schedule", 0, "run only this schedule, several times")
)

// repetitions is how often a single schedule is run: see the package comment.
const repetitions = 50

// scheduleTimeout limits a schedule in real time. Most take milliseconds.
const scheduleTimeout = time.Minute

// gcInterval is the number of schedules between collections. The GC is otherwise off, as its
// goroutines would disturb the order.
const gcInterval = 100

// Run runs a scenario under n schedules, until one fails. The scenario has its own goroutine,
// starts others with Schedule.Go, and must stop them before it returns. Its code before
// Schedule.Explore is setup.
func Run(t *testing.T, n int, scenario func(s *Schedule)) {
	t.Helper()
	// With one P, woken goroutines reach their next points after the running one, in a fixed order.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	if *schedules > 0 {
		n = *schedules
	}
	replayCommand := fmt.Sprintf("go test -tags detcd_interleave ./%s -run '^%s$'", strings.TrimPrefix(callerPackage(), "github.com/detcd/detcd/"), t.Name())
	from, longest := uint64(1), 0
	if *onlySchedule > 0 {
		from, n = *onlySchedule, repetitions
	}
	start := time.Now()
	for i := range n {
		seed := from + uint64(i)
		if *onlySchedule > 0 {
			seed = from
		}
		s := newSchedule(seed, replayCommand)
		watchdog := time.AfterFunc(scheduleTimeout, func() { s.abort(t.Name()) })
		s.run(t, scenario)
		watchdog.Stop()
		if longest = max(longest, s.steps); s.failure != "" {
			t.Fatal(s.report())
		}
		if i%gcInterval == gcInterval-1 {
			runtime.GC()
		}
	}
	t.Logf("%d schedules of up to %d steps in %v", n, longest, time.Since(start).Round(time.Millisecond))
}

// run runs the scenario in a bubble.
func (s *Schedule) run(t *testing.T, scenario func(*Schedule)) {
	defer func() {
		interleave.Reached = nil
		// synctest panics if blocked goroutines remain in the bubble.
		if p := recover(); p != nil && s.failure == "" {
			s.fail(fmt.Sprintf("%v\n%s", p, bubbleStacks()))
		}
	}()
	synctest.Test(t, func(*testing.T) {
		s.arrived = make(chan struct{}, 1)
		interleave.Reached = s.park
		s.Go("scenario", func() { scenario(s) })
		s.schedule()
	})
}

// abort exits the process, because a goroutine that reaches no scheduling point cannot be stopped.
func (s *Schedule) abort(test string) {
	s.fail(fmt.Sprintf("a goroutine has reached no scheduling point for %v\n%s", scheduleTimeout, bubbleStacks()))
	fmt.Printf("--- FAIL: %s\n%s", test, s.report())
	os.Exit(1)
}

// report returns the failure report of a schedule.
func (s *Schedule) report() string {
	var b strings.Builder
	fmt.Fprintf(&b, "schedule %d fails: %s\n\nGoroutines in the order they ran, with their scheduling points:\n", s.seed, s.failure)
	s.writeLines(&b)
	fmt.Fprintf(&b, "\nReplay: %s -schedule=%d\n", s.replayCommand, s.seed)
	return b.String()
}

// callerPackage returns the package of the calling test.
func callerPackage() string {
	pcs := make([]uintptr, 16)
	frames := runtime.CallersFrames(pcs[:runtime.Callers(1, pcs)])
	for {
		f, more := frames.Next()
		if !strings.HasPrefix(f.Function, explorePackage) || !more {
			slash := strings.LastIndexByte(f.Function, '/')
			name, _, _ := strings.Cut(f.Function[slash+1:], ".")
			return strings.TrimSuffix(f.Function[:slash+1]+name, "_test")
		}
	}
}

// bubbleStacks returns the stacks of all goroutines in synctest bubbles.
func bubbleStacks() string {
	b := make([]byte, 1<<20)
	var found []string
	for _, g := range strings.Split(string(b[:runtime.Stack(b, true)]), "\n\n") {
		if head, _, _ := strings.Cut(g, "\n"); strings.Contains(head, "synctest bubble") {
			found = append(found, g)
		}
	}
	return strings.Join(found, "\n\n")
}
