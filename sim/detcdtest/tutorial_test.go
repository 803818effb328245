package detcdtest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The tutorial's program is caught, and passes with the fix that the page names.
func TestTutorial(t *testing.T) {
	t.Parallel()
	page := string(must(os.ReadFile("../../docs/detcdtest.md")))
	_, program, _ := strings.Cut(page, "```go\n")
	program, _, _ = strings.Cut(program, "```")
	const bug, fix = "<-ctx.Done()", "<-session.Done()"
	if !strings.Contains(page, "Replace `"+bug+"` by `"+fix+"`") {
		t.Fatal("the page names another fix")
	}
	test := func(source string) (string, error) {
		file := filepath.Join(t.TempDir(), "demo_test.go")
		must(0, os.WriteFile(file, []byte(source), 0o644))
		output, err := exec.Command("go", "test", "-vet=off", file).CombinedOutput()
		return string(output), err
	}
	if output, _ := test(program); !strings.Contains(output, "the service is not registered") {
		t.Errorf("the bug is not caught:\n%s", output)
	}
	if output, err := test(strings.Replace(program, bug, fix, 1)); err != nil {
		t.Errorf("the fixed program fails:\n%s", output)
	}
}
