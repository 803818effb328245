package sim_test

import (
	"flag"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// quotedRun matches a command, its flags, and the block of output that follows it.
var quotedRun = regexp.MustCompile(
	"(?m)^(    go test \\./sim (-seed=[^#\n]*).*\n\n```\n)([^`]*)```")

// goTest runs this test binary as "go test ./sim" does, and returns its output and exit code.
func goTest(t *testing.T, args ...string) (string, int) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	// If the arguments were ignored, the tests must not start themselves again.
	cmd := exec.CommandContext(t.Context(), self, append([]string{"-test.run=^$"}, args...)...)
	out, err := cmd.Output()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// excerpt keeps the first and last lines of a long output.
func excerpt(output string) string {
	const head, tail = 11, 7
	lines := strings.SplitAfter(output, "\n")
	if len(lines) <= head+tail {
		return output
	}
	return strings.Join(slices.Concat(lines[:head], []string{"…\n"}, lines[len(lines)-tail:]), "")
}

func TestPages_QuoteWhatTheSimulatorPrints(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	rewrite := flag.Lookup("rewrite").Value.String() == "true"
	for _, path := range []string{"../README.md", "../docs/testing.md"} {
		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		quoted := len(quotedRun.FindAll(page, -1))
		if quoted == 0 || quoted < strings.Count(string(page), "fingerprint=") {
			t.Errorf("%s must quote a run, and each block of output must follow its command", path)
		}
		current := quotedRun.ReplaceAllStringFunc(string(page), func(block string) string {
			found := quotedRun.FindStringSubmatch(block)
			out, code := goTest(t, strings.Fields(found[2])...)
			if code != 0 {
				t.Fatalf("%s: %s fails:\n%s", path, found[2], out)
			}
			want := excerpt(out)
			if found[3] != want && !rewrite {
				t.Errorf("%s quotes\n%sbut the simulator prints\n%s"+
					"To update the page: go test ./sim -run TestPages -rewrite",
					path, found[3], want)
			}
			return found[1] + want + "```"
		})
		if rewrite {
			if err := os.WriteFile(path, []byte(current), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestFlags_MistakesAreRefused(t *testing.T) {
	for _, args := range []string{"-timeline", "-timeline 42", "-seed=42 timeline", "-members=9"} {
		out, code := goTest(t, strings.Fields(args)...)
		if code != 2 || !strings.Contains(out, "-seed=N") {
			t.Errorf("%s: exit code %d, %q", args, code, out)
		}
	}
}
