package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// The README shows the failed requests of one fault. Each of the two reports recognizes that row by
// grayHeadlinePrefix, and keeps the other's rows.
const (
	grayHeadlinePrefix = "| failed requests of 600, follower cut from the leader |"
	grayHeadlineFault  = "partial"
)

// grayPageJobs is pageJobs for -ops=gray.
func grayPageJobs(opts options) ([]job, error) {
	o, err := parse([]string{"-ops=" + opGray, fmt.Sprint("-short=", opts.short)})
	if err != nil {
		return nil, err
	}
	o.report = opts.report
	o.dir = opts.dir
	o.detcd = opts.detcd
	o.etcd = opts.etcd
	o.gray.parallel = opts.gray.parallel
	o.gray.logs = opts.gray.logs
	o.gray.results = opts.gray.results
	o.gray.runs = opts.gray.runs
	o.baseline = opts.baseline
	if o != opts || o.etcd == noEtcd || o.detcd != "" && !o.short {
		return nil, errors.New("-report measures this commit and etcd under all faults: use " +
			"only -dir, -etcd=BINARY, -baseline, -gray-parallel, -gray-logs, -gray-results " +
			"and -gray-runs, or -short and -detcd for a test run")
	}
	return o.grayJobs()
}

// writeGrayPages writes the gray-failure results into README.md, their totals into
// docs/benchmarks.md, and the headline into the README.
func writeGrayPages(root string, env environment, rows []grayRow) error {
	columns := grayResult{}.figures()
	table := "| detcd / etcd |"
	for _, column := range columns {
		table += " " + column.name + " |"
	}
	table += "\n|---|" + strings.Repeat("---|", len(columns)) + "\n"
	var headline string
	for _, row := range rows {
		if row.heavy {
			continue // the summary covers it
		}
		fault := row.fault
		detcd := row.outcome(nameDetcd)
		etcd := row.outcome(nameEtcd)
		table += "| " + fault.label + " |"
		for _, column := range columns {
			table += fmt.Sprintf(" %s / %s |", detcd.cell(column.name), etcd.cell(column.name))
		}
		table += "\n"
		if fault.name == grayHeadlineFault {
			headline = fmt.Sprintf("%s %s | %s |\n",
				grayHeadlinePrefix, detcd.cell("failed"), etcd.cell("failed"))
		}
	}
	machine, _, _ := strings.Cut(env.markdown(), "- **Disk**") // the members use tmpfs
	machine += "- **Values**: Kubernetes objects.\n"
	summary := graySummary(rows)
	results := machine + "\n" + table + "\n" + summary
	section := machine + grayTotals(summary) + "\n" + headlinesHeader + headline
	others, _, err := readHeadlines(root)
	if err != nil {
		return err
	}
	return errors.Join(
		replaceSections(filepath.Join(root, "cmd", "detcd-bench", "README.md"),
			map[string]string{opGray: results}),
		replaceSections(filepath.Join(root, "docs", "benchmarks.md"), map[string]string{opGray: section}),
		replaceSections(filepath.Join(root, "README.md"), map[string]string{"headlines": others + headline}))
}

// grayTotals returns a graySummary without its indented lists of cells.
func grayTotals(summary string) (totals string) {
	for line := range strings.Lines(summary) {
		if !strings.HasPrefix(line, " ") {
			totals += line
		}
	}
	return totals
}

// outcome returns a contender's first run, or the zero outcome if it has none.
func (r grayRow) outcome(contender string) outcome {
	runs := r.runs[contender]
	if len(runs) == 0 {
		return outcome{}
	}
	return newOutcome(3, r.grayLoad, contender, [][]figure{runs[0].figures()}, "")
}

// readHeadlines splits the README's table into the row of -ops=gray and all other lines.
func readHeadlines(root string) (others, gray string, _ error) {
	page, err := os.ReadFile(filepath.Join(root, "README.md"))
	_, table, _ := strings.Cut(string(page), "<!-- bench headlines -->\n")
	table, _, _ = strings.Cut(table, "<!-- end -->")
	for line := range strings.Lines(table) {
		if strings.HasPrefix(line, grayHeadlinePrefix) {
			gray = line
		} else {
			others += line
		}
	}
	return others, gray, err
}
