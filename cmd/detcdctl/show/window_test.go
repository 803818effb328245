package show

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func numberedLines(prefix string, n int) (lines []string) {
	for i := range n {
		lines = append(lines, fmt.Sprint(prefix, i))
	}
	return lines
}

func TestNextWindow_IsBoundedForManyChanges(t *testing.T) {
	before := numberedLines("line ", 30_000)
	after := slices.Clone(before)
	for i := 1000; i < len(after); i += 2 {
		after[i] += " changed"
	}
	from, toBefore, toAfter := nextWindow(before, after)
	if from != 1000-contextLines || toBefore != toAfter || toAfter != from+windowLines {
		t.Errorf("the window is from %d to %d and %d", from, toBefore, toAfter)
	}
}

// Comparing by windows must show the same first lines as comparing everything.
func TestView_CutDiffBeginsLikeTheFullOne(t *testing.T) {
	before := numberedLines("line ", 3000)
	one := []string{"new"}
	for name, after := range map[string][]string{
		"far apart":      slices.Concat(one, before[:1700], before[1701:], one),
		"only the start": slices.Concat(one, before),
		"long insertion": slices.Concat(before[:900], numberedLines("new ", 1200), before[900:]),
		"long deletion":  slices.Concat(before[:900], before[2100:]),
		"all new":        numberedLines("new ", 700),
	} {
		show := func(full bool) string {
			view := View{Decode: true, Full: full}
			answers := threeWays("k", strings.Join(before, "\n"), strings.Join(after, "\n"), view)
			return shown(t, answers["blame"], Options{Format: "simple"})
		}
		got, _, _ := strings.Cut(show(false), "      ... (more lines)")
		if !strings.HasPrefix(show(true), got) {
			t.Errorf("%s: --full does not begin with\n%s", name, got)
		}
	}
}
