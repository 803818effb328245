// Package suite sorts tests into tiers, and gives them one guard against hangs.
//
//	quick    plain `go test`. A test is in it unless it calls Long.
//	full     `go test -run PATTERN`, which CI uses. A test that is asked for by name is never
//	         skipped or shortened, so a mutant's test or a documented command cannot pass that way.
//	nightly  `make test-full LONG=1`, which adds repetitions.
//
// Command testrun (internal/testutil/testrun) reads the calls of Long, Size and Flaky from the
// source. So they must be in the body of a top-level test, not in a helper.
//
// It imports no other part of detcd, so any test can use it. All functions are safe for concurrent
// use, but need parsed flags: do not call them while a package is initialized.
package suite

import (
	"flag"
	"os"
	"strings"
	"testing"
	"time"
)

// A stage is the part of `make test-full` that runs a test.
type stage int

const (
	// Deterministic tests give the same result on a busy machine. They may run the compiler.
	Deterministic stage = iota
	// RealTime tests wait for real clocks, disks or processes, so they run with no compiler beside
	// them.
	RealTime
)

// Long takes a test out of the quick tier. Call it if the test takes more than about a second, or
// needs more than Go, such as root, git, Node or another module.
func Long(t testing.TB, _ stage) {
	t.Helper()
	if isQuick() {
		t.Skipf("long test: add -run '^%s$' (or -run . for all), or use make test-full", t.Name())
	}
}

// Size returns the number of seeds or repetitions for this tier. A test that calls it runs
// shortened in the quick tier, and again in the Deterministic stage.
func Size(quick, full int) int {
	if isQuick() {
		return quick
	}
	return full
}

// Nightly reports whether tests should add the repetitions that are too slow for CI.
func Nightly() bool { return os.Getenv("DETCD_LONG") != "" }

func isQuick() bool {
	// These variables ask for long forms or for another server, so they imply the long tests.
	asked := Nightly() || os.Getenv("DETCD_E2E") == "full" || os.Getenv("DETCD_RUNBOOKS") == "all" ||
		os.Getenv("DETCD_E2E_SERVER") != ""
	// So does a package's own flag, such as -seed, which a skipped test would silently ignore.
	flag.Visit(func(f *flag.Flag) { asked = asked || !strings.HasPrefix(f.Name, "test.") })
	return !asked && flag.Lookup("test.run").Value.String() == ""
}

// Flaky marks a test that can fail without a bug in detcd, for a reason that the test cannot
// remove. The make targets rerun it once, and list it. At most five tests may be marked.
func Flaky(t testing.TB, reason string) {
	t.Helper()
	t.Log("known to be flaky:", reason)
}

// Timeout returns how long a test may wait for something that must happen: a third of go test's
// -timeout, so that the test can report what hangs before the deadline ends the whole package.
//
// It is a guard against hangs, not a speed limit. Test a promise about time in virtual time or by
// counts. Keep a literal timeout only where it is the behavior under test, bounds one attempt of
// many, or must end before a timer of the product hides the bug.
func Timeout() time.Duration {
	if f := flag.Lookup("test.timeout"); f != nil {
		if limit := f.Value.(flag.Getter).Get().(time.Duration); limit > 0 {
			return limit / 3
		}
	}
	return time.Hour // there is no deadline, as under a debugger
}
