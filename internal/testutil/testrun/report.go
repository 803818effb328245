package main

import (
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// deliberate matches the reasons for a skip that no tool or privilege would remove. Any other skip
// fails CI, so a new one cannot hide.
var deliberate = regexp.MustCompile(strings.Join([]string{
	// Another target runs the test.
	`make (runbooks|sweep|kube-test|chart-test|s3-test|detcdtest-test|displays-test)\b`,
	`DETCD_E2E(=full|_OLD|_PREVIOUS)`,
	// The test is a measurement or a demonstration.
	`needs -cost`, `run it with -buggy`,
	// The run cannot be judged.
	`etcd does no better`, `so busy that there was an election`,
}, "|"))

// longPrefix begins the message of suite.Long.
const longPrefix = "long test: "

// result is the outcome of one test or subtest.
type result struct {
	Action  string // pass, fail or skip
	Message string // the last that it logged, which is the reason for a skip
	Seconds float64
	Flaky   string // the reason given to suite.Flaky
	Rerun   bool   // it passed only on a rerun
}

// rank decides between the results of a test that several targets run. The highest is reported.
func (t result) rank() int {
	switch {
	case t.Action == "fail":
		return 5
	case t.Rerun:
		return 4
	case t.Action == "pass":
		return 3
	case t.Action == "":
		return 0
	case !t.isLong():
		return 2
	}
	return 1
}

// isLong reports whether the test was skipped as it is not in the quick tier.
func (t result) isLong() bool {
	return t.Action == "skip" && strings.HasPrefix(t.Message, longPrefix)
}

// report is what one or more commands have run.
type report struct {
	Targets []target
	// Packages have failed without a failed test, as after a compile error.
	Packages []string
	// Tests is keyed by package and test name, with a space between them.
	Tests map[string]result

	mu sync.Mutex // for concurrent calls of merge
}

func newReport() *report { return &report{Tests: map[string]result{}} }

func (r *report) merge(part *report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Targets = append(r.Targets, part.Targets...)
	r.Packages = append(r.Packages, part.Packages...)
	for name, t := range part.Tests {
		if t.rank() > r.Tests[name].rank() {
			r.Tests[name] = t
		}
	}
}

// replace substitutes a successful rerun for a test and its subtests.
func (r *report) replace(name string, rerun *report) {
	maps.DeleteFunc(r.Tests, func(sub string, _ result) bool {
		return strings.HasPrefix(sub, name+"/")
	})
	maps.Copy(r.Tests, rerun.Tests)
	t := r.Tests[name]
	t.Rerun = true
	r.Tests[name] = t
}

// failedTests returns the top-level tests that have failed, sorted.
func (r *report) failedTests() (names []string) {
	for name, t := range r.Tests {
		if _, test, _ := strings.Cut(name, " "); t.Action == "fail" && !strings.Contains(test, "/") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (r *report) list() (text []byte) {
	for _, name := range slices.Sorted(maps.Keys(r.Tests)) {
		text = fmt.Appendf(text, "%s %s %.2f\n", name, r.Tests[name].Action, r.Tests[name].Seconds)
	}
	return text
}

// print writes the summary, and returns the number of skips that are not deliberate.
func (r *report) print(w io.Writer) (lacking int) {
	section := func(heading string, lines []string) {
		if len(lines) > 0 {
			fmt.Fprintf(w, "\n%s\n  %s\n", heading, strings.Join(lines, "\n  "))
		}
	}
	var durations, failed, flaky, rerun []string
	slices.SortFunc(r.Targets, func(a, b target) int { return a.Start.Compare(b.Start) })
	for _, t := range r.Targets {
		seconds := int(t.Duration.Seconds())
		durations = append(durations, fmt.Sprintf("%-24s %3d:%02d", t.Name, seconds/60, seconds%60))
		if t.Failed {
			failed = append(failed, "target   "+t.Name)
		}
	}
	for _, pkg := range r.Packages {
		failed = append(failed, "package  "+pkg)
	}
	long, counts, skipped := 0, map[string]int{}, map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(r.Tests)) {
		t := r.Tests[name]
		counts[t.Action]++
		if t.Flaky != "" {
			flaky = append(flaky, name+": "+t.Flaky)
		}
		if t.Rerun {
			rerun = append(rerun, name)
		}
		switch {
		case t.Action == "fail":
			failed = append(failed, "test     "+name)
		case t.Action != "skip":
		case t.isLong():
			long++
		case deliberate.MatchString(t.Message):
			skipped["Skipped: "+t.Message] = append(skipped["Skipped: "+t.Message], name)
		default:
			lacking++
			heading := "SKIPPED ON THIS MACHINE: " + t.Message
			skipped[heading] = append(skipped[heading], name)
		}
	}
	section("Targets (min:s):", durations)
	for _, heading := range slices.Sorted(maps.Keys(skipped)) {
		section(heading, skipped[heading])
	}
	if long > 0 {
		fmt.Fprintf(w, "\nSkipped: %d long tests, which `make test-rest` runs\n", long)
	}
	section("Marked as flaky:", flaky)
	section("PASSED ONLY ON A RERUN (the first failure is above, and may be a bug):", rerun)
	section("FAILED:", failed)
	if len(r.Tests) > 0 {
		fmt.Fprintf(w, "\n%d passed, %d failed, %d skipped\n",
			counts["pass"], counts["fail"], counts["skip"])
	}
	return lacking
}
