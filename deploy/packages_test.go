package deploy_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// A package of an unreleased build is newer than the last release and older than the next, and
// names its commit. apt and dnf see that by the ~.
func TestPackages_AreOrderedByVersion(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	suite.DependOnSources(t)
	if err := exec.Command("git", "rev-parse", "HEAD").Run(); err != nil {
		t.Skipf("no repository: %v", err)
	}
	said, err := exec.Command("make", "-C", "..", "--no-print-directory", "-n", "packages").Output()
	if err != nil {
		t.Skipf("no make: %v", err)
	}
	found := regexp.MustCompile(`VERSION="([^"]*)"`).FindSubmatch(said)
	if found == nil {
		t.Fatalf("make packages gives no version:\n%s", said)
	}
	version := string(found[1])
	if !regexp.MustCompile(`^\d+\.\d+\.\d+((~dev\.|\+)\d{14}\.[0-9a-f]{7,}(\.dirty)?)?$`).MatchString(version) {
		t.Errorf("packages have the version %q", version)
	}
	next := regexp.MustCompile(`^[0-9.]*[0-9]`).FindString(version)
	if version == next && exec.Command("git", "describe", "--tags", "--exact-match").Run() != nil {
		t.Errorf("an untagged commit has the version of release %s", version)
	}
	relation := "ge"
	if strings.Contains(version, "~dev") {
		relation = "lt"
	}
	for _, order := range [][3]string{{"0.1.0", "lt", version}, {version, relation, next}} {
		if _, err := exec.LookPath("dpkg"); err != nil {
			t.Skip("no dpkg to compare versions")
		}
		if err := exec.Command("dpkg", "--compare-versions", order[0], order[1], order[2]).Run(); err != nil {
			t.Errorf("to apt, it is not so that %s %s %s", order[0], order[1], order[2])
		}
	}
}

func TestPackages_ManualHasNoBrokenLinks(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	if _, err := exec.LookPath("make"); err != nil || runtime.GOOS != "linux" {
		t.Skip("packaging needs make and Linux")
	}
	dist := t.TempDir()
	suite.DependOnSources(t)
	out, err := exec.Command("make", "-C", "..", "_dist-docs", "DIST="+dist).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	top, _ := filepath.Glob(dist + "/doc/*.md")
	nested, _ := filepath.Glob(dist + "/doc/*/*.md")
	links := 0
	for _, page := range append(top, nested...) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, link := range regexp.MustCompile(`\]\(([^):# ]+)[#)]`).FindAllSubmatch(text, -1) {
			links++
			if _, err := os.Stat(filepath.Join(filepath.Dir(page), string(link[1]))); err != nil {
				t.Errorf("%s: %v", filepath.Base(page), err)
			}
		}
	}
	if links < 100 {
		t.Errorf("only %d links are left", links)
	}
}
