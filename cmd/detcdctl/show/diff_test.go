package show

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestDiffHunks(t *testing.T) {
	before := strings.Split("@@ -x +y a b c d e f g h", " ")
	after := slices.Concat([]string{""}, before[:10])
	want := "[[+  @@  -x  +y] [ e  f  g -h]]"
	if got := fmt.Sprint(diffHunks(before, after)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// A quadratic diff of this size would outlast the test's timeout.
func TestView_DiffsALargeValue(t *testing.T) {
	const lines = 100_000
	var before, after strings.Builder
	for i := range lines {
		fmt.Fprintf(&before, "%d\nold %d\n", i, i)
		fmt.Fprintf(&after, "%d\nnew %d\n", i, i)
	}
	restore := threeWays("k", before.String(), after.String(), View{})["restore"]
	got := shown(t, restore, Options{Format: "simple"})
	if n := strings.Count(got, "\n    + "); n != lines {
		t.Errorf("%d lines are added, want %d", n, lines)
	}
}
