package main

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
)

// table is a table of results for the terminal.
type table struct {
	title   string
	columns []string
	groups  [][][]string // each group has one line per contender
}

// allTables returns a table for each kind of workload.
func allTables(outcomes []outcome) (tables []table) {
	for len(outcomes) > 0 {
		n := 1
		for n < len(outcomes) && outcomes[n].workload.kind() == outcomes[0].workload.kind() {
			n++
		}
		tables = append(tables, workloadTable(outcomes[:n]))
		outcomes = outcomes[n:]
	}
	return tables
}

// workloadTable compares the contenders' outcomes for workloads of one kind.
func workloadTable(outcomes []outcome) table {
	t := table{title: workloadTitles[outcomes[0].workload.kind()]}
	var figures []figure // all rows of a kind have the same figures
	byKey := map[string]outcome{}
	var names []string
	key := func(out outcome) string { return fmt.Sprint(out.members, out.workload.label()) }
	repeated := slices.ContainsFunc(outcomes, func(out outcome) bool { return len(out.rounds) > 1 })
	for _, out := range outcomes {
		if out.figures != nil {
			figures = out.figures
		}
		byKey[key(out)+out.contender] = out
		names = append(names, out.contender)
	}
	refs := referencesAmong(names)
	t.columns = []string{"members", "load", "server"}
	for i, f := range figures {
		t.columns = append(t.columns, f.name)
		if i == 0 && repeated {
			t.columns = append(t.columns, "low-high")
		}
	}
	for _, ref := range refs {
		for _, f := range figures {
			if f.ratioColumn != "" {
				t.columns = append(t.columns, ref.column(f.ratioColumn))
			}
		}
	}
	for i, out := range outcomes {
		if i == 0 || key(out) != key(outcomes[i-1]) {
			t.groups = append(t.groups, nil)
		}
		group := &t.groups[len(t.groups)-1]
		line := workloadLine(out, len(t.columns), repeated)
		for _, ref := range refs {
			line = append(line, out.ratios(ref, byKey[key(out)+ref.name])...)
		}
		*group = append(*group, line)
	}
	return t
}

// workloadLine returns an outcome's cells without the ratios. A failed outcome is padded to all
// columns. withSpread adds the range of the first figure.
func workloadLine(out outcome, columns int, withSpread bool) []string {
	line := []string{fmt.Sprint(out.members), out.workload.label(), out.contender}
	if out.figures == nil {
		line = append(line, "failed: "+out.firstErr)
		return append(line, make([]string, max(columns-len(line), 0))...)
	}
	for i, f := range out.figures {
		if line = append(line, f.format(f.value)); i == 0 && withSpread {
			line = append(line, f.format(out.spread[0])+" - "+f.format(out.spread[1]))
		}
	}
	return line
}

// ratios formats the ratio to base of each figure that has a ratioColumn.
func (out outcome) ratios(ref reference, base outcome) (texts []string) {
	for i, f := range out.figures {
		if f.ratioColumn != "" {
			texts = append(texts, ref.ratio(out.contender, out.roundValues(i), base.roundValues(i)))
		}
	}
	return texts
}

// roundValues returns the i-th figure of every round, or nil for a failed round.
func (out outcome) roundValues(i int) (values []*float64) {
	for _, round := range out.rounds {
		var v *float64
		if round != nil {
			v = &round[i].value
		}
		values = append(values, v)
	}
	return values
}

// formatDuration formats d with three significant digits.
func formatDuration(d time.Duration) string {
	switch v := roundToThreeDigits(float64(d)); {
	case v < 1e6:
		return fmt.Sprintf("%.3g µs", v/1e3)
	case v < 1e9:
		return fmt.Sprintf("%.3g ms", v/1e6)
	default:
		return fmt.Sprintf("%.3g s", v/1e9)
	}
}

func formatBytes(bytes float64) string {
	if bytes < 1<<30 {
		return fmt.Sprintf("%.0f MiB", bytes/(1<<20))
	}
	return fmt.Sprintf("%.3g GiB", bytes/(1<<30))
}

// formatCount formats a measurement with three significant digits. More would be noise.
func formatCount(v float64) string { return formatInt(int(math.Round(roundToThreeDigits(v)))) }

func roundToThreeDigits(v float64) float64 {
	rounded, _ := strconv.ParseFloat(fmt.Sprintf("%.3g", v), 64) // Sprintf's output always parses
	return rounded
}

// formatInt formats 1234567 as 1,234,567.
func formatInt(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", formatInt(n/1000), n%1000)
}

func writeTables(w io.Writer, tables []table) {
	for i, t := range tables {
		if i > 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintf(w, "%s\n\n", t.title)
		columns := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		fmt.Fprintln(columns, strings.Join(t.columns, "\t"))
		for i, group := range t.groups {
			if i > 0 && len(group) > 1 {
				fmt.Fprintln(columns, strings.Repeat("\t", len(t.columns)-1))
			}
			for _, line := range group {
				fmt.Fprintln(columns, strings.Join(line, "\t"))
			}
		}
		columns.Flush()
	}
}
