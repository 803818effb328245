//go:build !wasm || detcd_replay

package detcdtest

import (
	"fmt"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/detcd/detcd/sim/live"
)

// report collects a failed seed's output. It has its own lock, as the watchdog uses it from
// outside a bubble that may never release the cluster's.
type report struct {
	settings
	test string // the name of the test that reruns the seed

	mu     sync.Mutex
	events []live.Event
	// episodes are the numbers of the seeded faults, grouped as they were drawn.
	episodes [][]int
	// failedAt is the number of events before the test's first failure, or -1.
	failedAt int
	ended    bool

	abandoned atomic.Bool
}

// never is outside all bubbles, so a wait for it stops a bubble's clock.
var never = make(chan struct{})

// parkIfAbandoned blocks for good if the watchdog has ended the test. Its bubble may only have been
// slow, and package testing ends the process if a test fails after it has completed.
func (r *report) parkIfAbandoned() {
	if r.abandoned.Load() {
		<-never
	}
}

// eventsMax bounds the memory of a timeline. Beyond it, the older half keeps only its faults.
const eventsMax = 200_000

func newReport(t testing.TB, s settings) *report {
	return &report{settings: s, test: t.Name(), failedAt: -1}
}

// observer records events, and notes when t fails. Later events cannot explain the failure.
func (r *report) observer(t testing.TB) func(live.Event) {
	failedBefore := t.Failed()
	return func(e live.Event) {
		r.parkIfAbandoned()
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.ended {
			return
		}
		if r.failedAt < 0 && !failedBefore && t.Failed() {
			r.failedAt = len(r.events)
		}
		switch {
		case len(r.events) < eventsMax:
		case r.failedAt >= 0:
			return
		default:
			faults := slices.DeleteFunc(r.events[:eventsMax/2],
				func(e live.Event) bool { return e.Kind != live.FaultEvent })
			faults = faults[:min(len(faults), eventsMax/4)] // a hook can fail calls without end
			r.events = append(faults, r.events[eventsMax/2:]...)
		}
		r.events = append(r.events, e)
	}
}

// selectFaults implements live.Config.Select.
func (r *report) selectFaults(numbers []int) []int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.ended {
		r.episodes = append(r.episodes, numbers)
	}
	if r.faults == nil {
		return numbers
	}
	return r.faults
}

// end stops recording, so that the timeline does not show the shutdown.
func (r *report) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
}

// fail fails the test for a reason that has no line in it.
func (r *report) fail(t testing.TB, reason string) {
	r.parkIfAbandoned()
	fmt.Fprintln(t.Output(), "detcdtest:", reason)
	t.Fail()
}

// print explains the failure, if there is one.
func (r *report) print(t testing.TB) {
	r.end()
	if !t.Failed() {
		return
	}
	events := r.events
	if !r.rerun && r.failedAt >= 0 {
		events = events[:r.failedAt]
	}
	keep := slices.Repeat([]bool{true}, len(events))
	if !r.rerun {
		keep = selectExcerpt(events)
	}
	lines, shown := formatTimeline(events, keep)
	var b strings.Builder
	fmt.Fprintf(&b, "\n%s (%d of %d events):\n%s",
		failedHeading(r.Seed), shown, len(events), lines)
	if !replaying {
		variables := fmt.Sprint(seedVariable, "=", r.Seed)
		if r.faults != nil {
			variables += " " + faultsVariable + "=" + formatFaults(r.faults)
		}
		fmt.Fprintf(&b, "Rerun it, with the whole timeline:\n    %s go test -run '%s' %s\n",
			variables, runPattern(r.test), packagePath())
		fmt.Fprintln(&b,
			"A seed fixes the faults but not Go's scheduler. If it passes, add -count=20.")
	}
	fmt.Fprint(t.Output(), b.String())
}

func failedHeading(seed uint64) string { return fmt.Sprintf("seed %d failed. Timeline", seed) }

// formatTimeline returns a line for each event to keep, and one for each gap between them.
func formatTimeline(events []live.Event, keep []bool) (lines string, shown int) {
	var b strings.Builder
	omitted := 0
	for i, e := range events {
		if !keep[i] {
			omitted++
		}
		if omitted > 0 && (keep[i] || i == len(events)-1) {
			fmt.Fprintf(&b, "%18s(%d omitted)\n", "", omitted)
			omitted = 0
		}
		if keep[i] {
			fmt.Fprintln(&b, e)
			shown++
		}
	}
	return b.String(), shown
}

// runPattern returns the value of -run that selects one test, for use in single quotes.
func runPattern(test string) string {
	parts := strings.Split(test, "/")
	for i, part := range parts {
		parts[i] = "^" + strings.ReplaceAll(regexp.QuoteMeta(part), "'", ".") + "$"
	}
	return strings.Join(parts, "/")
}

func packagePath() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		if path, isTest := strings.CutSuffix(info.Path, ".test"); isTest {
			return path
		}
	}
	return "./..."
}
