package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
)

// tally counts statements.
type tally struct{ all, unreached int }

// percent is the share of reached statements.
func (t tally) percent() float64 {
	return 100 * float64(t.all-t.unreached) / float64(max(1, t.all))
}

// tallies sums the blocks by a key.
func tallies(blocks []block, key func(block) string) map[string]tally {
	sums := map[string]tally{}
	for _, b := range blocks {
		t := sums[key(b)]
		t.all += b.statements
		if !b.reached {
			t.unreached += b.statements
		}
		sums[key(b)] = t
	}
	return sums
}

// having returns the blocks with an exclusion.
func having(blocks []block, e exclusion) []block {
	return slices.DeleteFunc(slices.Clone(blocks), func(b block) bool { return b.exclusion != e })
}

// writeUnreached lists the unreached blocks by file. The largest files and blocks come first.
func writeUnreached(w io.Writer, blocks []block) {
	files := tallies(blocks, func(b block) string { return b.file })
	blocks = slices.DeleteFunc(slices.Clone(blocks),
		func(b block) bool { return b.reached || b.statements == 0 })
	slices.SortFunc(blocks, func(a, b block) int {
		return cmp.Or(cmp.Compare(files[b.file].unreached, files[a.file].unreached),
			cmp.Compare(a.file, b.file), cmp.Compare(b.statements, a.statements),
			cmp.Compare(a.line, b.line), cmp.Compare(a.column, b.column))
	})
	for i, b := range blocks {
		if i == 0 || blocks[i-1].file != b.file {
			fmt.Fprintf(w, "%s: %d of %d\n", b.file, files[b.file].unreached, files[b.file].all)
		}
		fmt.Fprintf(w, "  %3d  %s:%d-%d  %s\n", b.statements, b.file, b.line, b.endLine, b.function)
	}
}

// writeTotals prints how many statements are unreached, of the counted ones and of each exclusion.
func writeTotals(w io.Writer, blocks []block) {
	sums := tallies(blocks, func(b block) string { return string(b.exclusion) })
	for _, e := range append([]exclusion{counted}, exclusions...) {
		t := sums[string(e)]
		fmt.Fprintf(w, "%-22s %5d of %5d statements unreached\n",
			cmp.Or(e, "counted"), t.unreached, t.all)
	}
}

// byPackage sums the counted blocks of each package.
func byPackage(blocks []block) map[string]tally {
	return tallies(having(blocks, counted), func(b block) string { return path.Dir(b.file) })
}

// formatShares returns the text of the shares file. Any change of the simulator gives the seeds
// other runs, so a share leaves a margin for blocks that few runs reach.
func formatShares(packages map[string]tally) string {
	const marginStatements, marginPercent = 5, 1
	var b strings.Builder
	b.WriteString("# The percentage of each package that `make coverage` must reach.\n")
	for _, name := range slices.Sorted(maps.Keys(packages)) {
		t := packages[name]
		t.unreached += marginStatements
		fmt.Fprintf(&b, "%s %d\n", name, max(0, int(t.percent()-marginPercent)))
	}
	return b.String()
}

// belowShares describes the packages that are below their recorded share, or have none.
func belowShares(packages map[string]tally, recorded string) (problems []string) {
	shares := map[string]float64{}
	for line := range strings.Lines(recorded) {
		var name string
		var share float64
		if _, err := fmt.Sscan(line, &name, &share); err == nil {
			shares[name] = share
		}
	}
	for _, name := range slices.Sorted(maps.Keys(packages)) {
		share, known := shares[name]
		if reached := packages[name].percent(); !known {
			problems = append(problems, name+" has no recorded share")
		} else if reached < share {
			problems = append(problems,
				fmt.Sprintf("runs reach %.1f%% of %s, below its share of %v%%",
					reached, name, share))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(shares)) {
		if _, linked := packages[name]; !linked {
			problems = append(problems, name+" has a share, but is not in the simulator")
		}
	}
	return problems
}
