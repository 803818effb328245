package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
)

const scoreHead = `What catches each mutant, as "make mutants" has found: its number; how many seeds were run until one failed; how small that failure
can be, as members/requests/faults and what else it needs (?: no plan shows it; -: not known); the promise whose check failed, or the test. A star: with
that check left out, as many seeds passed.
`

// writeScore writes a line for each mutant. One that has no result keeps the line that it has
// there.
func writeScore(path string, mutants []mutant, kept map[string]result) error {
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	lines := make(map[string]string)
	for line := range strings.Lines(string(old)) {
		number, _, _ := strings.Cut(line, " ")
		lines[number] = line
	}
	var b strings.Builder
	b.WriteString(scoreHead)
	for _, m := range mutants {
		number, _, _ := strings.Cut(m.name, "-")
		if r, ok := kept[m.name]; ok && r.covers(m) {
			lines[number] = number + " " + r.score() + "\n"
		}
		if lines[number] == "" {
			lines[number] = number + " not tried\n"
		}
		b.WriteString(lines[number])
	}
	return os.WriteFile(path, []byte(b.String()), 0o644)
}

// writeTable writes what came of the mutants that have a result: how many seeds it took, and how
// small the failure can be.
func writeTable(out io.Writer, mutants []mutant, kept map[string]result) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "mutant\tseeds\tmembers\trequests\tfaults\talso needs\tcaught by")
	shrunk, small := 0, 0
	for _, m := range mutants {
		r, tried := kept[m.name]
		if !tried {
			continue
		}
		seeds := fmt.Sprint(r.Seeds)
		if r.Seeds == 0 {
			seeds = ""
		}
		by := r.By
		if !r.Caught {
			by = "NOT CAUGHT"
		}
		size, needs, _ := strings.Cut(r.Size, "+")
		n := make([]int, 3)
		if _, err := fmt.Sscanf(size, "%d/%d/%d", &n[0], &n[1], &n[2]); err != nil {
			fmt.Fprintf(w, "%s\t%s\t%s\t\t\t%s\t%s\n", m.name, seeds, size, needs, by)
			if size != "" {
				shrunk++
			}
			continue
		}
		shrunk++
		if isSmall(r.Size) {
			small++
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%d\t%s\t%s\n", m.name, seeds, n[0], n[1], n[2], needs, by)
	}
	if err := w.Flush(); err != nil || shrunk == 0 {
		return err
	}
	_, err := fmt.Fprintf(out, "%d of %d failures have at most 3 members, 6 requests and 3 faults, and need nothing else\n", small, shrunk)
	return err
}

func (r result) score() string {
	size := cmp.Or(r.Size, "-")
	switch {
	case !r.Caught:
		return fmt.Sprintf("%d - NOT CAUGHT", r.Seeds)
	case r.Seeds == 0:
		return "- - " + strings.TrimPrefix(r.By, "the test ")
	case r.Alone:
		return fmt.Sprintf("%d %s %s *", r.Seeds, size, r.By)
	}
	return fmt.Sprintf("%d %s %s", r.Seeds, size, r.By)
}
