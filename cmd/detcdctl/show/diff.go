package show

import (
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/diff"
)

// diffHunks returns the hunks of a unified diff. Each line starts with a space, - or +. The diff is
// anchored at unique lines, so it takes O(n log n) time, but is not always the shortest.
func diffHunks(before, after []string) [][]string {
	if len(before) > 1 || len(after) > 1 || slices.Equal(before, after) {
		return searchHunks(before, after)
	}
	// Most values have one line, and the search would cost more than all else that blame does.
	var hunk []string
	for _, line := range before {
		hunk = append(hunk, "-"+line)
	}
	for _, line := range after {
		hunk = append(hunk, "+"+line)
	}
	return [][]string{hunk}
}

func searchHunks(before, after []string) (hunks [][]string) {
	for line := range strings.Lines(string(diff.Diff("", joinLines(before), "", joinLines(after)))) {
		if strings.HasPrefix(line, "@@") {
			hunks = append(hunks, nil)
		} else if last := len(hunks) - 1; last >= 0 { // past the header
			hunks[last] = append(hunks[last], strings.TrimSuffix(line, "\n"))
		}
	}
	return hunks
}

func joinLines(lines []string) (text []byte) {
	for _, line := range lines {
		text = append(append(text, line...), '\n')
	}
	return text
}

// cutMarked splits off the lines at the start of a hunk that have a mark, and removes it.
func cutMarked(hunk []string, mark string) (lines, rest []string) {
	for len(hunk) > 0 && strings.HasPrefix(hunk[0], mark) {
		lines = append(lines, hunk[0][len(mark):])
		hunk = hunk[1:]
	}
	return lines, hunk
}
