package main

import (
	"go/format"
	"strings"
	"testing"
)

// testMutant parses edits under a two-line header.
func testMutant(t *testing.T, edits string) mutant {
	t.Helper()
	m, err := parseMutant("A bug.\nInvariant: none.\n" + edits)
	if err != nil {
		t.Fatal(err)
	}
	m.path = "1-bug.mutant"
	return m
}

// testSource indexes two packages that both declare Sum.
func testSource(t *testing.T) *source {
	t.Helper()
	s := &source{decls: make(map[string][]*declaration)}
	for name, text := range map[string]string{
		"a/a.go": `package a

import "math"

const limit = math.MaxInt

type Set[T any] struct{ size int }

func (s *Set[T]) grow(n int) { s.size += n; s.size++ }

func Sum(x, y int) int {
	total := max(
		x, // a comment
		y,
	)
	return total + x
}
`,
		"b/b.go": `package b

import "strconv"

func Sum(x int) string { return strconv.Itoa(x) }
`,
	} {
		if err := s.add(name, text); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func TestMutate_AppliesEdits(t *testing.T) {
	for _, c := range []struct{ name, edits, want string }{
		{"wrapped code", "@@ Sum\n- max(x, y)\n+ x // a comment", "total := x return"},
		{"wrapped edit", "@@ Set.grow\n- s.size += n\n- s.size++\n+ s.size = n", "{ s.size = n }"},
		{"context", "@@ Sum\n+ total--\n  return total", "total-- return total + x"},
		{"function start", "@@ a.Sum\n+ x++", "int { x++ total :="},
		{"two edits", "@@ Sum\n- + x\n\n@@ Sum\n- max\n+ min",
			"min( x, // a comment y, ) return total }"},
		{"type", "@@ Set\n- int\n+ int8", "struct{ size int8 }"},
		{"new declaration", "@@ a.Sum\n+ var n int\n  func", "var n int func Sum"},
		{"unused import", "@@ limit\n- math.MaxInt\n+ 1", `import _ "math"`},
		{"new import", "@@ limit\n- math.MaxInt\n+ strconv.IntSize", `import strconv "strconv"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			files, err := testSource(t).mutate(testMutant(t, c.edits))
			if err != nil {
				t.Fatal(err)
			}
			text, err := format.Source([]byte(files["a/a.go"]))
			if err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(strings.Join(strings.Fields(string(text)), " "), c.want) {
				t.Errorf("want %q in:\n%s", c.want, text)
			}
		})
	}
}

func TestMutate_NamesTheEditThatFails(t *testing.T) {
	for edits, want := range map[string]string{
		"@@ Set.shrink\n- n":                   ".mutant:3: @@ Set.shrink: no such declaration",
		"@@ Sum\n- + x\n@@ a.Sum\n- tot":       ":5: @@ a.Sum: no match in a/a.go:11 for:\n tot",
		"@@ Set.grow\n- s.size":                "2 matches (a/a.go:9, a/a.go:9)",
		"@@ Sum\n+ x++":                        "2 matches",
		"@@ limit\n+ x++":                      "no match",
		"@@ Sum\n- total + x\n@@ Sum\n- + x }": "two edits overlap at a/a.go:16",
		"@@ Sum\n- max(":                       "syntax error",
	} {
		_, err := testSource(t).mutate(testMutant(t, edits))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got error %v, want %q", edits, err, want)
		}
	}
}

func TestParseEdits_RejectsMalformedEdits(t *testing.T) {
	for _, text := range []string{"@@\n- x", "@@ -1 +1 @@\n- x", "@@ f\nx", "@@ f\n  x", "@@ f"} {
		if edits, err := parseEdits(text, 1); err == nil {
			t.Errorf("%q is accepted as %+v", text, edits)
		}
	}
}
