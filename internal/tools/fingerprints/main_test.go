package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestCompare_ReturnsTheFirstDifferences(t *testing.T) {
	batches := makeBatches(25, nil)
	for changed, want := range map[string]string{
		"-seed=26": "",
		"-seed=25": "-seed=25",
		"-seed=1":  "-seed=1 -seed=10 -seed=11 -seed=12 -seed=13",
	} {
		base := func(b batch) ([]string, error) { return b.flags, nil }
		tree := func(b batch) (lines []string, _ error) {
			for _, flag := range b.flags {
				lines = append(lines, strings.Replace(flag, changed, "other", 1))
			}
			return lines, nil
		}
		differences, err := compare(base, tree, batches, 3)
		var got []string
		for _, d := range differences {
			got = append(got, d.flag)
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("with %s* changed: got %v, %v; want %s", changed, got, err, want)
		}
	}
}

func TestRun_UsesOnlyCompleteCachedResults(t *testing.T) {
	s := &simulator{program: filepath.Join(t.TempDir(), "missing"), results: t.TempDir()}
	b := batch{key: "key", flags: []string{"-seed=1", "-seed=2"}}
	for text, complete := range map[string]bool{"a\nb\n": true, "a\nb": false, "": false} {
		if err := os.WriteFile(filepath.Join(s.results, b.key), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		lines, err := s.run(b)
		if (err == nil) != complete || complete && !slices.Equal(lines, []string{"a", "b"}) {
			t.Errorf("with %q cached: got %q, %v", text, lines, err)
		}
	}
}
