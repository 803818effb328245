package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// largestStore is the last row of the sizing table. Filling etcd with it would take minutes.
const largestStore = "10000000"

// podSized selects values of a small pod's size. production also resembles Kubernetes in client and
// transport.
const (
	podSized   = "-value-bytes=8192 -key-space=20000 "
	production = podSized + "-client=clientv3 -tls "
)

// pageCommandLines produce the tables of docs/benchmarks.md.
var pageCommandLines = []string{
	production + "-ops=put -clients=1/1,100/10",
	production + "-ops=lrange -clients=100/10",
	production + "-ops=put -clients=1/1,100/10 -fsync-delay=2ms",
	production + "-ops=slowdisk",
	podSized + "-ops=put,lrange -clients=100/10 -client=grpc",
	"-ops=put -clients=1000/100 -client=grpc",
	"-ops=put,lrange -clients=1000/100",
	"-ops=put -clients=1000/100 -client=grpc -rate=5000 -measure=10s",
	"-ops=nosync,watch,lease,failover,store",
	"-ops=store -etcd=none -store-keys=" + largestStore,
	"-ops=kube,beats",
}

// pageTables are the sections that pageRows returns.
const pageTables = "calls,disks,plain,memory,nosync,streams,failover,store,kube"

// pageJobs returns the jobs of the selected tables of docs/benchmarks.md. No flag may change them,
// as the page's text describes them.
func pageJobs(opts options) ([]job, error) {
	if opts.ops == opGray {
		return grayPageJobs(opts)
	}
	o, err := parse([]string{fmt.Sprint("-short=", opts.short)})
	if err != nil {
		return nil, err
	}
	o.report = opts.report
	o.tables = opts.tables
	o.dir = opts.dir
	o.detcd = opts.detcd
	o.etcd = opts.etcd
	if o != opts || o.etcd == noEtcd || o.detcd != "" && !o.short {
		return nil, errors.New("-report measures this commit and etcd with fixed loads: " +
			"use only -tables, -dir and -etcd=BINARY, or -short and -detcd for a test run")
	}
	tables := strings.Split(o.tables, ",")
	for _, name := range tables {
		if !slices.Contains(strings.Split(pageTables, ","), name) {
			return nil, fmt.Errorf("-tables: no table %q; want some of %s", name, pageTables)
		}
	}
	jobs, err := allPageJobs(o.short)
	return slices.DeleteFunc(jobs, func(j job) bool {
		section, _ := pageRows(j.workload)
		return !slices.Contains(tables, section)
	}), err
}

// allPageJobs returns the jobs of pageCommandLines, and then the same with random values.
func allPageJobs(short bool) (jobs []job, _ error) {
	seen := map[string]bool{} // a load that ignores -random-values runs once
	for _, values := range []string{"", " -random-values"} {
		for _, line := range pageCommandLines {
			o, err := parse(append(strings.Fields(line+values), fmt.Sprint("-short=", short)))
			if err != nil {
				return nil, err
			}
			o.keys.space = o.scaled(o.keys.space)
			lineJobs, err := o.jobs()
			if err != nil {
				return nil, err
			}
			for _, j := range lineJobs {
				j.withoutEtcd = o.etcd == noEtcd
				if !seen[j.workload.label()] {
					jobs = append(jobs, j)
				}
				seen[j.workload.label()] = true
			}
		}
	}
	return jobs, nil
}

// headlinesHeader begins the README's table, and any other without a spread.
const headlinesHeader = "| | detcd | etcd |\n|---|---|---|\n"

// writePages writes the outcomes into docs/benchmarks.md, and excerpts into the README and
// docs/sizing.md. Tables without an outcome stay as they are, so each names its own commit.
func writePages(root string, env environment, outcomes []outcome) error {
	benchmarks := map[string]string{}
	var headlines string
	sizing := "| Keys | Memory used | Recommended | Restart time | Snapshot time |\n" +
		"|---|---|---|---|---|\n"
	for _, out := range outcomes {
		if out.contender != nameDetcd {
			continue
		}
		var etcd outcome
		if i := slices.IndexFunc(outcomes, func(other outcome) bool {
			return other.contender == nameEtcd && other.workload.label() == out.workload.label()
		}); i >= 0 {
			etcd = outcomes[i]
		}
		section, rows := pageRows(out.workload)
		_, singleRun := out.workload.(storeLoad)
		header := "| | detcd | etcd | spread |\n|---|---|---|---|\n"
		if singleRun {
			header = headlinesHeader
		}
		if benchmarks[section] == "" {
			benchmarks[section] = header
		}
		for _, r := range rows {
			line := fmt.Sprintf("| %s | %s | %s |", r.label, out.cell(r.figure), etcd.cell(r.figure))
			spread := fmt.Sprintf(" %s / %s |", out.spreadCell(r.figure), etcd.spreadCell(r.figure))
			if singleRun {
				spread = ""
			}
			benchmarks[section] += line + spread + "\n"
			if r.headline {
				headlines += line + "\n"
			}
		}
		if l, ok := out.workload.(storeLoad); ok && out.figures != nil && !l.values.random {
			sizing += fmt.Sprintf("| %s | %s | %s | %s | %s |\n", formatInt(l.keys), out.cell("RSS"),
				formatBytes(recommendedMemory(out.figures[out.figureIndex("RSS")].value)),
				out.cell("restart time"), out.cell("backup"))
		}
	}
	for section := range benchmarks {
		benchmarks[section] += "\n" + env.caption()
	}
	err := errors.Join(
		replaceSections(filepath.Join(root, "docs", "benchmarks.md"), benchmarks),
		writeHeadlines(root, headlines))
	if benchmarks["store"] == "" {
		return err
	}
	return errors.Join(err,
		replaceSections(filepath.Join(root, "docs", "sizing.md"), map[string]string{"sizing": sizing}))
}

// writeHeadlines replaces the rows of the README's table that are in fresh, and keeps the others.
func writeHeadlines(root, fresh string) error {
	old, gray, readErr := readHeadlines(root)
	jobs, jobsErr := allPageJobs(false)
	if err := errors.Join(readErr, jobsErr); err != nil {
		return err
	}
	lines := map[string]string{} // by the first cell
	for line := range strings.Lines(old + fresh) {
		label, _, _ := strings.Cut(strings.TrimPrefix(line, "| "), " |")
		lines[label] = line
	}
	table := headlinesHeader
	for _, j := range jobs {
		_, rows := pageRows(j.workload)
		for _, r := range rows {
			if r.headline {
				table += lines[r.label]
			}
		}
	}
	return replaceSections(filepath.Join(root, "README.md"), map[string]string{"headlines": table + gray})
}

// pageRow is a row of a table in docs/benchmarks.md.
type pageRow struct {
	label    string // the first cell; unique among all rows
	figure   string // the name of the workload's figure
	headline bool   // the README has the row, too
}

// pageRows returns a workload's rows, and the name of their section.
func pageRows(w workload) (section string, rows []pageRow) {
	section, rows = kindRows(w)
	if strings.HasSuffix(w.label(), randomSuffix) {
		for i := range rows {
			rows[i].label += randomSuffix
			rows[i].headline = false
		}
	}
	return section, rows
}

// kindRows is pageRows for the default values.
func kindRows(w workload) (section string, _ []pageRow) {
	switch w := w.(type) {
	case callsLoad:
		return callsRows(w)
	case slowDiskLoad:
		suffix := fmt.Sprintf(" at a %s with %d ms fsyncs", w.role(), slowFsyncDelay.Milliseconds())
		return "disks", []pageRow{
			{"median put" + suffix, "put p50", !w.onLeader},
			{"p99 put" + suffix, "put p99", false},
			{"median get" + suffix, "get p50", false},
		}
	case noSyncLoad:
		return "nosync", []pageRow{{"mean write latency, `--unsafe-no-fsync`", "time/write", false}}
	case watchLoad:
		return "streams", []pageRow{
			{"events/s, " + formatInt(w.watchers) + " watchers", "events/s", false},
			{"CPU per event", "server CPU/event", false},
		}
	case leaseLoad:
		return "streams", []pageRow{
			{"renewals/s, " + formatInt(w.leases) + " leases", "keepalives/s", false},
			{"CPU per renewal", "server CPU/keepalive", false},
		}
	case failoverLoad:
		if w.freeze {
			return "failover", []pageRow{{"failover time, leader frozen", "failover time", false}}
		}
		return "failover", []pageRow{{"failover time, leader killed", "failover time", true}}
	case storeLoad:
		keys := formatInt(w.keys) + " keys"
		return "store", []pageRow{
			{"member memory, " + keys, "RSS", w.keys == 1_000_000},
			{"restart, " + keys, "restart time", false},
			{"snapshot, " + keys, "backup", false},
		}
	case kubeLoad:
		return "kube", []pageRow{
			{"member memory, " + formatInt(w.nodes) + " nodes", "RSS", false},
			{"of that, anonymous", "anonymous memory", false},
			{"restart time", "restart time", false},
			{"listing all objects", "list time", false},
			{"p99 heartbeat latency while listing", "heartbeat p99 while listing", false},
		}
	case *heartbeatLoad:
		return "kube", []pageRow{
			{"heartbeat CPU, " + formatInt(heartbeatNodes) + " nodes", "CPU", false},
			{"p99 heartbeat latency", "p99", false},
		}
	}
	panic(fmt.Sprintf("bench: the page has no rows for %s", w.kind()))
}

// callsRows is kindRows for unary calls.
func callsRows(w callsLoad) (section string, _ []pageRow) {
	call := "put"
	if w.calls.op != opPut {
		call = "linearizable read"
	}
	suffix := ", " + formatInt(w.calls.clients) + " clients"
	if w.calls.clients == 1 {
		suffix = ", 1 client"
	}
	switch {
	case w.calls.rate > 0:
		suffix := fmt.Sprintf(" at %s %ss/s", formatInt(w.calls.rate), call)
		return "memory", []pageRow{
			{"memory of three members" + suffix, "RSS", false},
			{"achieved " + call + "s/s", "requests/s", false},
			{"CPU per " + call + suffix, "server CPU/request", false},
		}
	case w.cond.fsyncDelay > 0:
		section = "disks"
		suffix += fmt.Sprintf(", %d ms fsyncs", w.cond.fsyncDelay.Milliseconds())
	case w.cond.tls:
		section = "calls"
	default:
		client := map[string]string{"raw": "raw", "grpc": "grpc-go"}[w.client]
		suffix = fmt.Sprintf(", %s B, %s %s clients",
			formatInt(w.calls.keys.values.bytes), formatInt(w.calls.clients), client)
		return "plain", []pageRow{
			{call + "s/s" + suffix, "requests/s", false},
			{"CPU per " + call + suffix, "server CPU/request", false},
		}
	}
	if w.calls.clients == 1 {
		return section, []pageRow{{"median " + call + suffix, "p50", section == "calls"}}
	}
	return section, []pageRow{
		{call + "s/s" + suffix, "requests/s", section == "calls"},
		{"p99 " + call + suffix, "p99", false},
		{"CPU per " + call + suffix, "server CPU/request", false},
	}
}

// figureIndex returns the index of the named figure, which must exist.
func (out outcome) figureIndex(name string) int {
	i := slices.IndexFunc(out.figures, func(f figure) bool { return f.name == name })
	if i < 0 {
		panic(fmt.Sprintf("bench: %s has no figure %q", out.workload.kind(), name))
	}
	return i
}

// cell formats the median of a figure for a page.
func (out outcome) cell(name string) string {
	switch {
	case out.workload == nil:
		return "not run"
	case out.figures == nil:
		return "failed"
	}
	f := out.figures[out.figureIndex(name)]
	if out.firstErr != "" {
		return f.format(f.value) + " (a round failed)"
	}
	return f.format(f.value)
}

// spreadCell formats a figure's range over the rounds, as a percentage of the median.
func (out outcome) spreadCell(name string) string {
	if out.figures == nil {
		return "-"
	}
	values := nonNil(out.roundValues(out.figureIndex(name)))
	if len(values) < 2 || median(values) == 0 {
		return "-"
	}
	return fmt.Sprintf("%.0f%%", 100*(slices.Max(values)-slices.Min(values))/median(values))
}

// recommendedMemory follows the rule in docs/sizing.md: twice the used memory and at least 256 MiB,
// rounded up to a power of two.
func recommendedMemory(used float64) float64 {
	recommended := float64(256 << 20)
	for recommended < 2*used {
		recommended *= 2
	}
	return recommended
}

// replaceSections replaces the text between each named pair of markers in a page:
//
//	<!-- bench NAME -->
//	<!-- end -->
func replaceSections(path string, texts map[string]string) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	page, missing := string(content), []error(nil)
	for name, text := range texts {
		begin, end := "<!-- bench "+name+" -->\n", "<!-- end -->"
		before, rest, found := strings.Cut(page, begin)
		_, after, closed := strings.Cut(rest, end)
		if !found || !closed {
			missing = append(missing, fmt.Errorf("%s has no section for these figures: add %q and %q", path, begin, end))
			continue
		}
		page = before + begin + text + end + after
	}
	return errors.Join(append(missing, os.WriteFile(path, []byte(page), 0o644))...)
}
