package runbook

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

const examplePage = "## Other\n1. Not this one.\n\n## An example\n\n" +
	"1. Print it:\n\n       kept=NAME\n       echo $kept has \\\n         WORD in /var/lib\n\n" +
	"   ```\n   m1 has 3 in /var/lib\n   ```\n\n" +
	"2. Think.\n" +
	"3. Wait:\n\n       ! test -e /tmp/refuse\n       echo $kept waits; read\n\n" +
	"Afterwards:\n\n        false\n"

func TestSteps_MustAllSucceedAsPrinted(t *testing.T) {
	suite.Long(t, suite.RealTime)
	s := newSite(t)
	m := s.Machine(1)
	r := s.open("example.md#an-example", examplePage)
	expect := func(err error, text string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Fatalf("got %v, want %q", err, text)
		}
	}
	expect(r.Step(2).begin(false), "runs before step 1")
	expect(r.Step(1).begin(false), "Do would skip")
	_, err := r.Step(1).Start(m).result()
	expect(err, "lacks the documented line")
	expect(s.finalCheck(), "step 1 was not run")
	r.Fill("WORD", "42")
	r.Step(1).On(m)
	expect(s.finalCheck(), "step 2 was not run")
	r.Step(2).Do(func() { m.Sh("touch /tmp/refuse") })
	r.Step(3).Fails(m)
	m.Sh("rm /tmp/refuse")

	job := r.Step(3).Start(m)
	job.Await("m1 waits")
	job.Kill()
	expect(s.finalCheck(), "step 3 was not run")
	job = r.Step(3).Start(m)
	job.Type("\n")
	job.Wait()
	s.must(r.checkComplete())
}

func TestParse_RefusesWhatItWouldSkip(t *testing.T) {
	for _, page := range []string{
		"# b\n1. x\n", "# a\n1. x\n3. y\n", "# a\n1. x\n\n    command\n", "# a\n## b\n1. x\n",
	} {
		if steps, err := parse(page, "a"); err == nil {
			t.Errorf("%q gives %v", page, steps)
		}
	}
}

func TestMatchOutput(t *testing.T) {
	expected := []string{"8e9e05c52164694d, m1, …, false", "took 3 s", "took 3 s"}
	for output, matches := range map[string]bool{
		"took 1 s\n 1f,  m1, url, false\nmore\ntook 20 s": true,
		"took 1 s\n1f, m1, url, false":                    false,
		"took 1 s\n1f, m2, url, false\ntook 20 s":         false,
		"took 1 s\n1f, m1, url, true\ntook 20 s":          false,
	} {
		if err := matchOutput(expected, output); (err == nil) != matches {
			t.Errorf("%q: %v", output, err)
		}
	}
}

// An operator's shell goes on after a failed command, and then ends with the status of the last.
func TestSteps_StopAtTheFirstFailure(t *testing.T) {
	hereDocument := regexp.MustCompile(`(?s)(<<EOF[^\n]*\n).*?EOF\n`)
	unjoined := regexp.MustCompile(`(?m)^ {7}.*[^&\\\n]\n {7}`)
	for _, name := range []string{"backup-restore", "disaster-recovery", "maintenance", "migration"} {
		page, err := os.ReadFile("../../../docs/" + name + ".md")
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range unjoined.FindAll(hereDocument.ReplaceAll(page, []byte("$1")), -1) {
			t.Errorf("%s: no && after %s", name, line)
		}
	}
}
