package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The README shows the failed requests of one fault. The row begins with grayHeadline, by which
// each of the two reports leaves the other's rows in place.
const (
	grayHeadline      = "| failed requests of 600, follower cut from the leader |"
	grayHeadlineFault = "partial"
)

// grayPageJobs is pageJobs for -ops=gray.
func grayPageJobs(given options) ([]job, error) {
	o, err := parse([]string{"-ops=" + opGray, fmt.Sprint("-short=", given.short)})
	if err != nil {
		return nil, err
	}
	o.report = given.report
	o.dir = given.dir
	o.detcd = given.detcd
	o.etcd = given.etcd
	o.gray.parallel = given.gray.parallel
	o.gray.logs = given.gray.logs
	if o != given || o.etcd == leftOut || o.detcd != "" && !o.short {
		return nil, errors.New("-report measures this commit and etcd under all faults: give it " +
			"only -dir, -etcd=BINARY, -gray-parallel and -gray-logs, " +
			"or for a trial -short and -detcd")
	}
	return o.grayJobs()
}

// writeGrayPages writes the gray-failure table into docs/benchmarks.md, and its headline into the
// README.
func writeGrayPages(root string, a about, outs []outcome) error {
	columns := grayFigures(nil)
	table := "| detcd / etcd |"
	for _, column := range columns {
		table += " " + column.name + " |"
	}
	table += "\n|---|" + strings.Repeat("---|", len(columns)) + "\n"
	var headline string
	for _, fault := range grayFaults {
		detcd := grayOutcome(outs, fault, nameDetcd)
		etcd := grayOutcome(outs, fault, nameEtcd)
		table += "| " + fault.words + " |"
		for _, column := range columns {
			table += fmt.Sprintf(" %s / %s |", detcd.cell(column.name), etcd.cell(column.name))
		}
		table += "\n"
		if fault.name == grayHeadlineFault {
			headline = fmt.Sprintf("%s %s | %s |\n",
				grayHeadline, detcd.cell("failed"), etcd.cell("failed"))
		}
	}
	machine, _, _ := strings.Cut(a.markdown(), "- **Disk**") // the members use tmpfs
	section := machine + "\n" + headlinesHead + headline + "\n" + table
	others, _, err := readHeadlines(root)
	if err != nil {
		return err
	}
	return errors.Join(
		fill(filepath.Join(root, "docs", "benchmarks.md"), map[string]string{opGray: section}),
		fill(filepath.Join(root, "README.md"), map[string]string{"headlines": others + headline}))
}

// grayOutcome returns the zero outcome for a trial that was not run.
func grayOutcome(outs []outcome, fault grayFault, contender string) outcome {
	i := slices.IndexFunc(outs, func(out outcome) bool {
		return out.contender == contender && out.work.(grayLoad).fault.name == fault.name
	})
	if i < 0 {
		return outcome{}
	}
	return outs[i]
}

// readHeadlines splits the README's table into the row of -ops=gray and all other lines.
func readHeadlines(root string) (others, gray string, _ error) {
	page, err := os.ReadFile(filepath.Join(root, "README.md"))
	_, table, _ := strings.Cut(string(page), "<!-- bench headlines -->\n")
	table, _, _ = strings.Cut(table, "<!-- end -->")
	for line := range strings.Lines(table) {
		if strings.HasPrefix(line, grayHeadline) {
			gray = line
		} else {
			others += line
		}
	}
	return others, gray, err
}
