//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// What `make test` does at its end: it finds a process whose parents have ended, and which has
// nothing of their environment.
func TestMake_NamesAndEndsWhatIsLeft(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	suite.DependOnSources(t)
	run := func(command string) (string, error) {
		guard := exec.Command("sh", "none-left.sh", "sh", "-c", command)
		guard.Env = append(os.Environ(), "PATIENCE=1")
		said, err := guard.CombinedOutput()
		return string(said), err
	}
	said, err := run("(env -i sleep 1004 >/dev/null 2>&1 &)")
	if err == nil || !strings.Contains(said, "sleep 1004") {
		t.Errorf("with a process that is left it ends with %v, and says:\n%s", err, said)
	}
	if said, err := run("sleep 0"); err != nil {
		t.Errorf("with none: %v\n%s", err, said)
	}
	if _, err := run("false"); err == nil {
		t.Error("a command that fails is taken for a good one")
	}
}

// sample is a module whose tests pass and fail in every way.
var sample = map[string]string{
	"go.mod": "module github.com/detcd/detcd\ngo 1.27\n",
	"Makefile": `quick:
	@./testrun go ./a -run=TestGood
long:
	@./testrun long RealTime -count=1
broken:
	@./testrun go ./broken
%:
	@./testrun go ./a -run=Test$@
Makefile:;
.PHONY: broken
`,
	"broken/a_test.go": "package broken\nvar _ = undefined\n",
	"a/a_test.go": `package a
import ("os"; "testing"; "time"; "github.com/detcd/detcd/internal/testutil/suite")
func failOnce(t *testing.T) {
	if os.Mkdir(t.Name(), 0o700) == nil { t.Run("sub", func(t *testing.T) { t.Error("at first") }) }
}
func TestGood(t *testing.T)   { t.Log("not shown") }
func TestBad(t *testing.T)    { t.Error("shown") }
func TestOnce(t *testing.T)   { failOnce(t) }
func TestMarked(t *testing.T) { suite.Flaky(t, "why"); failOnce(t) }
func TestLong(t *testing.T)   { suite.Long(t, suite.RealTime) }
func TestRoot(t *testing.T)   { t.Skip("needs root") }
func TestCrash(t *testing.T) {
	if os.Mkdir(t.Name(), 0o700) == nil { go panic("boom"); time.Sleep(time.Hour) }
}
`,
}

func TestMake_EndsWithWhatFailed(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	suite.DependOnSources(t)
	dir, files := t.TempDir(), fstest.MapFS{}
	for name, text := range sample {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	const pkg = "internal/testutil/suite"
	if err := os.CopyFS(filepath.Join(dir, pkg), os.DirFS("../../../"+pkg)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("go", "build", "-o", dir, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	const rerun = `PASSED ONLY ON A RERUN[^\n]*\n  a Test`
	for _, c := range []struct {
		variable, targets, want string
		passes                  bool
	}{
		{"", "quick long", `Targets.*\n  quick +\d+:\d\d\n  long +\d+:\d\d\n\n2 passed, 0 f`, true},
		{"", "Bad quick", `shown.*FAILED:\n  target   Bad\n  test     a TestBad\n\n1 passed`, false},
		{"", "Once", `FAILED:\n  target   Once\n  test     a TestOnce\n`, false},
		{"RERUN=1", "Once", `at first.*` + rerun + `Once\n\n1 passed, 0 failed`, true},
		{"RERUN=1", "Bad", `Rerunning a TestBad.*FAILED:`, false},
		{"RERUN=1", "Crash", `panic: boom.*FAILED:.*a TestCrash`, false},
		{"", "Marked", `Marked as flaky:\n  a TestMarked: why\n\n` + rerun + `Marked`, true},
		{"", "broken", `undefined.*FAILED:\n  target   broken\n  package  broken\n`, false},
		{"", "Root", `SKIPPED ON THIS MACHINE: needs root`, true},
		{"CI=true", "Root", `CI must run the 1 tests`, false},
	} {
		for _, name := range []string{"TestOnce", "TestMarked"} {
			_ = os.Remove(filepath.Join(dir, "a", name)) // it may not exist
		}
		cmd := exec.Command("./testrun", strings.Fields("make "+c.targets)...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), strings.Fields("CI= RERUN= MAKEFLAGS= "+c.variable)...)
		out, err := cmd.CombinedOutput()
		if (err == nil) != c.passes || !regexp.MustCompile("(?s)"+c.want).Match(out) ||
			strings.Contains(string(out), "not shown") {
			t.Errorf("%+v: error %v, output:\n%s", c, err, out)
		}
	}
}
