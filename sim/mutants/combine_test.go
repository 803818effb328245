package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

const combineProgram = `package main

import "fmt"

const limit = 5

type box[T any] struct{ value T }

func (box[T]) count(_ int, rest ...T) int { return len(rest) }

func zero[T any](string) (value T, note string) {
	note = "plain"
	return
}

func show(n int) { fmt.Print(n, " ") }

func guard() { recover() }

var early = box[int]{}.count(0, 1, 2)

func main() {
	defer guard()
	show(early)
	_, note := zero[int]("")
	fmt.Print(note)
}
`

func TestCombine_SwitchActivatesOneMutant(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	root := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":     "module example\ngo 1.27\n",
		"main.go":    combineProgram,
		"imports.go": "package main\nimport \"strings\"\nvar _ = strings.ToUpper\n",
	} {
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cases := []struct{ edits, want string }{ // want is empty if the mutant needs its own build
		{"@@ box.count\n- len(rest)\n+ len(rest) + 1", "3 plain"},
		{"@@ box.count\n+ rest = nil", "0 plain"},
		{"@@ zero\n- \"plain\"\n+ strings.ToUpper(\"x\")\n@@ show\n+ n = -n", "-2 X"},
		{"@@ show\n- func show(n int) { fmt.Print(n, \" \") }\n+ func show(n int) {}", "plain"},
		{"@@ limit\n- 5\n+ 6", ""},
		{"@@ show\n- n int\n+ n any", ""},
		{"@@ show\n+ var extra int\n  func", ""},
		{"@@ guard\n+ show(1)", ""},
		{"@@ missing\n+ return", ""},
	}
	var mutants []mutant
	for i, c := range cases {
		m := testMutant(t, c.edits)
		m.name = fmt.Sprint(i, "-bug")
		mutants = append(mutants, m)
	}
	src, err := loadSource(root)
	if err != nil {
		t.Fatal(err)
	}
	files, included, err := src.combine(mutants)
	if err != nil {
		t.Fatal(err)
	}
	b, err := newBuild(root, t.TempDir(), files)
	if err != nil {
		t.Fatal(err)
	}
	path, err := b.compile("build", ".")
	if err != nil {
		t.Fatal(err)
	}
	for i, c := range cases {
		if included[mutants[i].name] != (c.want != "") {
			t.Errorf("%q: included is %v", c.edits, included[mutants[i].name])
		}
		want := c.want
		if want == "" {
			want = "2 plain"
		}
		out, err := subject{b, fmt.Sprint(i)}.program(path, root).command().CombinedOutput()
		if err != nil || strings.TrimSpace(string(out)) != want {
			t.Errorf("%q: got %q, %v; want %q", c.edits, out, err, want)
		}
	}
	out, err := subject{b, "0,2"}.program(path, root).command().CombinedOutput()
	if err != nil || strings.TrimSpace(string(out)) != "-3 X" {
		t.Errorf("two mutants at once: got %q, %v", out, err)
	}
}

// Mutants that compile one by one could still conflict, for example in their imports.
func TestMutants_CompileTogether(t *testing.T) {
	if *only == "" {
		suite.Long(t, suite.Deterministic)
	}
	src, mutants := loadChosen(t)
	files, included, err := src.combine(mutants)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d of %d mutants share a build", len(included), len(mutants))
	if err := newChecker(t, src.root, files).check(files, nil); err != nil {
		t.Error(err)
	}
}
