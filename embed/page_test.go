package embed_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// readUnindented returns a file's text without its tabs, as a page may show a function's inside.
func readUnindented(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(text), "\t", "")
}

// All Go code of the manual, and of the last release's, is in the module that
// TestManual_ProgramsRunInAnotherModule (sim/detcdtest) runs.
func TestPages_ShowCodeThatRuns(t *testing.T) {
	const module, released = "../internal/e2e/examples", "testdata/manual-0.4.0.txt"
	sources, _ := filepath.Glob(module + "/*.go") // the patterns are valid
	nested, _ := filepath.Glob(module + "/*/*.go")
	pages, _ := filepath.Glob("../docs/*.md")
	programs := ""
	for _, source := range append(sources, nested...) {
		programs += readUnindented(t, source)
	}
	found := 0
	for _, page := range append(pages, "../README.md", released) {
		text := readUnindented(t, page)
		if page == released { // the changelog's upgrade step
			text = strings.ReplaceAll(text, "embed.Config{}", "embed.Config{Temporary: true}")
		}
		for _, block := range strings.Split(text, "```go\n")[1:] {
			found++
			if code, _, _ := strings.Cut(block, "```"); !strings.Contains(programs, code) {
				t.Errorf("%s has this, which is in no file of %s:\n%s", page, module, code)
			}
		}
	}
	if len(pages) == 0 || found == 0 {
		t.Errorf("found %d blocks of code in %d pages: have they moved?", found, len(pages))
	}
}
