package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// The binary that the Makefile builds, and the one that go build makes of a repository, show the commit.
func TestVersion_ShowsTheCommit(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	suite.DependOnSources(t)
	head, err := exec.Command("git", "rev-parse", "--short=7", "HEAD").Output()
	if err != nil {
		t.Skipf("no repository: %v", err)
	}
	said, err := exec.Command("make", "-C", "../..", "--no-print-directory", "-n", "build").Output()
	if err != nil {
		t.Skipf("no make: %v", err)
	}
	flags := regexp.MustCompile(`-ldflags "([^"]*)"`).FindSubmatch(said)
	if flags == nil {
		t.Fatalf("make build sets no -ldflags:\n%s", said)
	}
	builds := map[string][]string{"make build": {"-buildvcs=false", "-ldflags", string(flags[1])}}
	if info, err := os.Stat("../../.git"); err == nil && info.IsDir() { // Go does not look into linked work trees
		builds["go build"] = []string{"-buildvcs=true"}
	}
	for name, args := range builds {
		path := filepath.Join(t.TempDir(), "detcd")
		if text, err := exec.Command("go", append(append([]string{"build", "-o", path}, args...), ".")...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", name, err, text)
		}
		text, err := exec.Command(path, "--version").Output()
		want := "\nGit SHA: " + strings.TrimSpace(string(head))
		if err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s: --version prints %q, %v; want %q", name, text, err, want)
		}
	}
}
