package embed_test

import (
	"os"
	"strings"
	"testing"
)

// The code in docs/embed.md is that of an example, which go test compiles and runs.
func TestPage_ShowsAnExampleThatRuns(t *testing.T) {
	page, err := os.ReadFile("../docs/embed.md")
	if err != nil {
		t.Fatal(err)
	}
	examples, err := os.ReadFile("example_test.go")
	if err != nil {
		t.Fatal(err)
	}
	blocks := strings.Split(string(page), "```go\n")[1:]
	if len(blocks) == 0 {
		t.Error("docs/embed.md has no code")
	}
	for _, block := range blocks {
		code, _, _ := strings.Cut(block, "```")
		if !strings.Contains(code, "// Output:") || !strings.Contains(string(examples), code) {
			t.Errorf("docs/embed.md has this, which is no whole example of example_test.go:\n%s", code)
		}
	}
}
