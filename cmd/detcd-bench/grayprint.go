package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

// writeMatrix prints the results, the probe differences, and last the verdicts.
func writeMatrix(w io.Writer, rows []grayRow, verbose bool) {
	tables := []table{overviewTable(rows)}
	if verbose {
		tables = append(tables, detailTables(rows)...)
	}
	writeTables(w, tables)
	for _, write := range []func(io.Writer, []grayRow, grayPair){writeProbes, writeVerdicts} {
		for _, p := range grayPairs {
			compared := rowsComparing(rows, p)
			if len(compared) > 0 {
				write(w, compared, p)
			}
		}
	}
}

func rowsComparing(rows []grayRow, p grayPair) []grayRow {
	return slices.DeleteFunc(slices.Clone(rows), func(r grayRow) bool { return !r.compares(p) })
}

func overviewTable(rows []grayRow) table {
	clients := slices.Concat(rows[0].clients, []string{bulkClient})
	t := table{
		title: "Failed requests after 5 s, in percent. Lost: L lease, B busy watch, " +
			"Q quiet watch, P over half of the polls",
		columns: slices.Concat([]string{"row", "server"}, clients, []string{"terms/leaders", ""}),
	}
	for _, row := range rows {
		for _, contender := range row.contenders {
			for _, r := range row.runs[contender] {
				line := []string{row.label(), contender}
				for _, client := range clients {
					line = append(line, r.Cells[client].brief())
				}
				line = append(line, fmt.Sprintf("%d/%d", r.Terms, r.LeaderChanges), r.remarks())
				t.groups = append(t.groups, [][]string{line})
			}
		}
	}
	return t
}

func (c grayCell) brief() string {
	if c.All.Requests == 0 {
		return "-"
	}
	text := fmt.Sprintf("%.0f ", c.Settled.failedPercent())
	for _, kind := range []string{lostLease, lostBusy, lostQuiet} {
		if len(c.Lost[kind]) > 0 {
			text += strings.ToUpper(kind[:1])
		}
	}
	if 2*c.Polls < c.PollsDue {
		text += "P"
	}
	return text
}

// remarks lists the problems that matter whatever the other contenders do.
func (r grayResult) remarks() string {
	var remarks []string
	for _, check := range slices.Sorted(maps.Keys(r.Checks)) {
		if !r.Checks[check] {
			remarks = append(remarks, fmt.Sprintf("fails %q", check))
		}
	}
	for member, probes := range r.Probes {
		restarts := func(p grayProbe) bool { return p.liveness && passRate(probes[p.name]) <= 0.5 }
		if slices.Contains(r.Exited, member) {
			remarks = append(remarks, fmt.Sprintf("m%d exited", member))
		} else if slices.ContainsFunc(grayProbes, restarts) {
			remarks = append(remarks, fmt.Sprintf("m%d not live", member))
		}
	}
	if r.WorstDelay > 500*time.Millisecond {
		remarks = append(remarks, "clients ran "+formatDuration(r.WorstDelay)+" late")
	}
	return strings.Join(remarks, ", ")
}

func detailTables(rows []grayRow) []table {
	cells := table{
		title: "Clients (requests to polls: after 5 s)",
		columns: []string{"row", "server", "client", "failed in all", "requests", "failed gets",
			"failed puts", "median", "p99", "polls", "watch lag", "watch errors", "lost at member"},
	}
	probes := table{
		title:   "Probes by round: + passed, - unhealthy, t timed out, x unreachable",
		columns: []string{"row", "server", "member"},
	}
	for _, p := range grayProbes {
		probes.columns = append(probes.columns, p.name)
	}
	for _, row := range rows {
		for _, contender := range row.contenders {
			for _, r := range row.runs[contender] {
				cells.groups = append(cells.groups, r.cellLines(row.label(), contender))
				probes.groups = append(probes.groups, r.probeLines(row.label(), contender))
			}
		}
	}
	return []table{cells, probes}
}

func (r grayResult) cellLines(row, contender string) (lines [][]string) {
	for _, client := range slices.Sorted(maps.Keys(r.Cells)) {
		c := r.Cells[client]
		lines = append(lines, []string{
			row, contender, client, formatInt(c.All.failed()), formatInt(c.Settled.Requests),
			formatInt(c.Settled.FailedGets), formatInt(c.Settled.FailedPuts),
			formatDuration(c.Median), formatDuration(c.P99),
			fmt.Sprintf("%d/%d", c.Polls, c.PollsDue), formatDuration(c.WatchLag),
			formatInt(c.WatchErrors), strings.TrimPrefix(fmt.Sprint(c.Lost), "map"),
		})
	}
	return lines
}

func (r grayResult) probeLines(row, contender string) (lines [][]string) {
	for member, outcomes := range r.Probes {
		line := []string{row, contender, fmt.Sprint(member)}
		for _, p := range grayProbes {
			line = append(line, outcomes[p.name])
		}
		lines = append(lines, line)
	}
	return lines
}

// writeProbes compares the first runs. It groups the rows by difference, as most recur.
func writeProbes(w io.Writer, rows []grayRow, p grayPair) {
	places := map[string][]string{}
	for _, row := range rows {
		if len(row.runs[p.subject]) == 0 || len(row.runs[p.reference]) == 0 {
			continue
		}
		members := map[string]string{}
		for member := range clientHost {
			for _, q := range []grayPair{p, {p.reference, p.subject}} {
				names := probesWorse(row.runs[q.subject][0].Probes[member],
					row.runs[q.reference][0].Probes[member])
				if len(names) > 0 {
					difference := q.subject + " fails " + strings.Join(names, " ")
					members[difference] += fmt.Sprint(" m", member)
				}
			}
		}
		for difference, list := range members {
			places[difference] = append(places[difference], row.label()+list)
		}
	}
	fmt.Fprintf(w, "\nProbes of %s against %s (m: is the metrics port)\n", p.subject, p.reference)
	for _, difference := range slices.Sorted(maps.Keys(places)) {
		fmt.Fprintf(w, "  only %s\n      %s\n", difference, strings.Join(places[difference], "; "))
	}
}

func writeVerdicts(w io.Writer, rows []grayRow, p grayPair) {
	fmt.Fprintf(w, "\nCells of %s against %s\n", p.subject, p.reference)
	var passed int
	for _, row := range rows {
		worse, pairs := row.judge(p)
		switch {
		case pairs == 0:
			fmt.Fprintf(w, "  not run: %s\n", row.label())
		case len(worse) == 0:
			passed++
		case pairs < confirmingRuns:
			fmt.Fprintf(w, "  suspect %d/%d: %s: %v\n", pairs, confirmingRuns, row.label(), worse)
		default:
			fmt.Fprintf(w, "  WORSE: %s: %v\n", row.label(), worse)
		}
	}
	fmt.Fprintf(w, "  %d of %d rows have no worse cell\n", passed, len(rows))
}

// String merges the cells that have the same reasons.
func (f findings) String() string {
	cells := map[string][]string{}
	for _, cell := range slices.Sorted(maps.Keys(f)) {
		reasons := strings.Join(f[cell], ", ")
		cells[reasons] = append(cells[reasons], cell)
	}
	var groups []string
	for reasons, names := range cells {
		groups = append(groups, strings.Join(names, ", ")+" ("+reasons+")")
	}
	slices.Sort(groups)
	return strings.Join(groups, "; ")
}

// graySummary returns Markdown that counts the cells, and names the worse ones.
func graySummary(rows []grayRow) string {
	var text strings.Builder
	for _, p := range grayPairs {
		var cells, measured, worseCells, suspects int
		var list string
		compared := rowsComparing(rows, p)
		for _, row := range compared {
			worse, pairs := row.judge(p)
			if pairs == 0 {
				continue
			}
			measured++
			cells += len(row.runs[p.reference][0].Cells) + 1 // with clusterCell
			if pairs < confirmingRuns {
				suspects += len(worse)
			} else if len(worse) > 0 {
				worseCells += len(worse)
				list += fmt.Sprintf("  - %s, %s load: %v\n", row.fault.label, row.level(), worse)
			}
		}
		if len(compared) == 0 {
			continue
		}
		fmt.Fprintf(&text, "- **%s against %s**: worse in %d of %d cells, in %d rows.",
			p.subject, p.reference, worseCells, cells, measured)
		if suspects > 0 || measured < len(compared) {
			fmt.Fprintf(&text, " Suspect cells with too few runs: %d. Rows not run: %d.",
				suspects, len(compared)-measured)
		}
		text.WriteString("\n" + list)
	}
	return text.String()
}
