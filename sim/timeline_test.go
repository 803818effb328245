package sim

import (
	"crypto/rand"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/report/timeline"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/setup"
)

// wantInOrder checks that text matches the patterns one after the other.
func wantInOrder(t *testing.T, text string, patterns ...string) {
	t.Helper()
	rest := text
	for _, pattern := range patterns {
		at := regexp.MustCompile(pattern).FindStringIndex(rest)
		if at == nil {
			t.Fatalf("%q is missing or out of order:\n%s", pattern, text)
		}
		rest = rest[at[1]:]
	}
}

func TestTimeline_FitsAScreenAndChangesNothing(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for _, seed := range []uint64{3, 5, 32} { // membership changes, many faults, one member
		plain := Simulate(Options{Seed: seed})
		r := Simulate(Options{Seed: seed, Timeline: true})
		if r.Line() != plain.Line() {
			t.Errorf("the timeline changes the run:\n%s\n%s", plain.Line(), r.Line())
		}
		wantInOrder(t, r.Timeline, `^setup +[135] member`, "is elected leader",
			"random faults stop", "recovered", fmt.Sprintf(" %d crash", plain.World.Crashes),
			fmt.Sprintf(" %d election", plain.Counts.Leaders),
			fmt.Sprintf(` %d requests \(%d succeeded`, plain.Ops, plain.Counts.Answered),
			`\nPASS .*\n$`)
		lines := strings.Split(r.Timeline, "\n")
		bad := func(l string) bool {
			return utf8.RuneCountInString(l) > 100 || strings.Contains(l, "%!")
		}
		if len(lines) > 35 || slices.ContainsFunc(lines, bad) {
			t.Errorf("seed %d is too long, too wide or misformatted:\n%s", seed, r.Timeline)
		}
	}
}

func TestTimeline_ShowsTheStateAfterEachEvent(t *testing.T) {
	p, err := ReadPlan(strings.NewReader("set Members 3\nset FaultPhase 30s\n" +
		"5s pause for=6s\n20s partition lone who=m1 for=2s\n"))
	if err != nil {
		t.Fatal(err)
	}
	wantInOrder(t, Simulate(Options{Plan: p, Timeline: true}).Timeline,
		`m\d +2 +7  m\d is elected leader`,
		` 5.0s  2/3  - +2 +\d+  m\d is paused for 6.0s`,
		`2/3  m\d +\d +\d+  m\d is elected leader`,
		`20.0s  3/3 .* partition for 2.0s: m1 \| m0 m2 \[m\d resumed\]`,
		`30.0s .* random faults stop`, `3/3  m\d .* recovered`, "1 pause, 1 partition")
}

// The history is checked after the run, but the timeline must end where the run went wrong.
func TestTimeline_EndsAtTheViolation(t *testing.T) {
	defer func(was io.Reader) { rand.Reader = was }(rand.Reader)
	r := &run{Run: scenario.New(setup.Draw(32, fault.Rates()), nil, false)}
	defer r.Close()
	r.timeline = timeline.Record(r.Clients)
	r.runPhases()
	op := slices.IndexFunc(r.Clients.History, func(o observed.Operation) bool {
		return o.Outcome == observed.Succeeded
	})
	r.Checking = true
	r.Violated(observed.NewViolation("linearizability", []int{op}, "a stale read"))
	got := r.timeline.Report("COMMAND")
	at := time.Duration(r.Clients.History[op].Return)
	wantInOrder(t, got, fmt.Sprintf(` %.1fs +-- INVARIANT VIOLATED`, at.Seconds()),
		"FAIL +invariant violated: linearizability", "a stale read", "full report: COMMAND\n$")
	for _, claim := range []string{"random faults stop", "succeeded", "PASS"} {
		if strings.Contains(got, claim) {
			t.Errorf("the timeline has %q:\n%s", claim, got)
		}
	}
}
