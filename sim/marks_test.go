package sim

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/mark"
)

// A mark that seeds need not reach has a test, a script or a plan that fails without it.
func TestMarks_EachStagedOneIsExpected(t *testing.T) {
	outside := readAll(t, "testdata/*.txt", "testdata/plans/*", "../*/*_test.go",
		"../node/*/*_test.go", "../node/*/*/*_test.go", "../netio/server/*_test.go")
	for _, m := range mark.All() {
		file, line := m.Where()
		if !m.Staged || strings.Contains(outside, `mark.Named("`+m.Name+`").Expect(`) ||
			strings.Contains(outside, reaches+m.Name+"\n") {
			continue
		}
		declaration := strings.Split(readAll(t, "../"+file), "\n")[line-1]
		variable := regexp.MustCompile(`mark\w+`).FindString(declaration)
		if !strings.Contains(readAll(t, "../"+path.Dir(file)+"/*_test.go"),
			"\t"+variable+".Expect(") {
			t.Errorf("%s:%d: no test calls Expect of %s, and no script or plan has the line %q",
				file, line, variable, reaches+m.Name)
		}
	}
}

// reaches begins a line of a script or a plan that names a mark.
const reaches = "# Reaches: "

// ExpectMarks fails the test unless it reaches the marks that a script or a plan names.
func ExpectMarks(t *testing.T, file string) {
	for line := range strings.Lines(readAll(t, file)) {
		if name, is := strings.CutPrefix(line, reaches); is {
			mark.Named(strings.TrimSpace(name)).Expect(t)
		}
	}
}

// readAll returns the text of all files that match the patterns.
func readAll(t *testing.T, patterns ...string) (all string) {
	for _, pattern := range patterns {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			all += string(text)
		}
	}
	return all
}
