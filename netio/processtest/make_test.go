//go:build unix

package processtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// What `make test` does at its end: it finds a process whose parents have ended, and which has
// nothing of their environment.
func TestMake_NamesAndEndsWhatIsLeft(t *testing.T) {
	run := func(command string) (string, error) {
		said, err := exec.Command("make", "-C", "../..", "--no-print-directory", "none-left", "PATIENCE=1", "RUN="+command).CombinedOutput()
		return string(said), err
	}
	if said, err := run("(env -i sleep 1004 >/dev/null 2>&1 &)"); err == nil || !strings.Contains(said, "sleep 1004") {
		t.Errorf("with a process that is left it ends with %v, and says:\n%s", err, said)
	}
	if said, err := run("sleep 0"); err != nil {
		t.Errorf("with none: %v\n%s", err, said)
	}
	if _, err := run("false"); err == nil {
		t.Error("a command that fails is taken for a good one")
	}
}

func TestMake_EndsWithWhatFailed(t *testing.T) {
	const rules = `good:
	@echo fine
bad:
	@printf '%b\n' '--- FAIL: TestA (0.1s)' 'FAIL\tsome/pkg\t1s' '--- FAIL: TestA (0.2s)' \
		'=== FAIL: some/pkg TestA (re-run 1) (0.2s)'; exit 1
flaky:
	@printf '%s\n' '=== FAIL: some/pkg TestC (0.1s)' 'DONE 2 runs, 9 tests' '--> flaky took 61 s'
once:
	@printf '%s\n' '=== FAIL: some/pkg TestD (0.1s)' 'DONE 9 tests, 1 failure'
slow:
	@printf '\trunning tests:\n\t\tTestB (1m0s)\n'; exit 1
`
	makefile := filepath.Join(t.TempDir(), "Makefile")
	if err := os.WriteFile(makefile, []byte(rules), 0o600); err != nil {
		t.Fatal(err)
	}
	run := func(targets string) (string, error) {
		suite := "SUITE=-k -f " + makefile + " " + targets
		cmd := exec.Command("make", "-C", "../..", "--no-print-directory", "test", "RERUN=1", suite)
		cmd.Env = append(os.Environ(), "MAKEFLAGS=") // of the make that runs this test
		out, err := cmd.Output()
		return string(out), err
	}
	if out, err := run("good"); err != nil || out != "fine\n" {
		t.Errorf("without a failure: %v\n%s", err, out)
	}
	const flaky = `  flaky              1:01

PASSED ONLY ON A RERUN (the first failure is above, and may be a bug):
  some/pkg TestC
`
	for _, targets := range []string{"flaky good", "bad flaky"} {
		out, err := run(targets)
		phase, last, _ := strings.Cut(flaky, "\n")
		if (err == nil) != (targets == "flaky good") || !strings.Contains(out, phase) ||
			!strings.HasSuffix(out, last) {
			t.Errorf("%s: error %v, output:\n%s\nwant:\n%s", targets, err, out, flaky)
		}
	}
	const want = `FAILED:
  target   bad
  target   slow
  package  some/pkg
  test     some/pkg TestD
  test     TestA
  test     TestB (timed out)
  twice    some/pkg TestA
`
	if out, err := run("once bad good slow"); err == nil || !strings.HasSuffix(out, want) {
		t.Errorf("error %v, output:\n%s\nwant it to end with:\n%s", err, out, want)
	}
}
