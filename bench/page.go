package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// largestStore is the last row of the sizing table. etcd would take minutes to be filled with it.
const largestStore = "10000000"

// The flags of the page's loads with objects of a small pod's size, and of those that resemble a
// Kubernetes cluster in client and transport too.
const (
	podSized   = "-value-bytes=8192 -key-space=20000 "
	production = podSized + "-client=clientv3 -tls "
)

// pageLoads are the command lines of the page's tables.
var pageLoads = []string{
	production + "-ops=put -clients=1/1,100/10",
	production + "-ops=lrange -clients=100/10",
	production + "-ops=put -clients=1/1,100/10 -fsync-delay=2ms",
	production + "-ops=slowdisk",
	podSized + "-ops=put,lrange -clients=100/10 -client=grpc",
	"-ops=put -clients=1000/100 -client=grpc",
	"-ops=put,lrange -clients=1000/100",
	"-ops=put -clients=1000/100 -client=grpc -rate=5000 -measure=10s",
	"-ops=nosync,watch,lease,failover,store,kube,beats",
}

// pageJobs are what docs/benchmarks.md shows. No flag may change that, as the page's text tells it.
func pageJobs(given options) ([]job, error) {
	if given.ops == opGray {
		return grayPageJobs(given)
	}
	o, err := parse([]string{fmt.Sprint("-short=", given.short)})
	if err != nil {
		return nil, err
	}
	o.report, o.dir, o.detcd, o.etcd = given.report, given.dir, given.detcd, given.etcd
	if o != given || o.etcd == leftOut || o.detcd != "" && !o.short {
		return nil, errors.New("-report measures this commit and etcd with fixed loads: " +
			"give it no flags but -dir and -etcd=BINARY, or for a trial -short and -detcd")
	}
	var jobs []job
	for _, line := range pageLoads {
		loads, err := parse(append(strings.Fields(line), fmt.Sprint("-short=", given.short)))
		if err != nil {
			return nil, err
		}
		loads.keys.space = loads.sized(loads.keys.space)
		some, err := loads.jobs()
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, some...)
	}
	o.ops, o.storeKeys = "store", largestStore
	largest, err := o.jobs()
	if err != nil {
		return nil, err
	}
	largest[0].withoutEtcd = true
	afterStores := slices.IndexFunc(jobs, func(j job) bool { return j.work.kind() == "kube" })
	return slices.Insert(jobs, afterStores, largest...), nil
}

// headlinesHead begins the README's table.
const headlinesHead = "| | detcd | etcd |\n|---|---|---|\n"

// writePages writes the outcomes into docs/benchmarks.md, and what the README and the sizing table
// repeat of them.
func writePages(root string, a about, outs []outcome) error {
	benchmarks := map[string]string{"about": a.markdown()}
	readme := headlinesHead
	sizing := "| Keys | Memory used | Recommended | Restart time | Snapshot time |\n" +
		"|---|---|---|---|---|\n"
	for _, out := range outs {
		if out.contender != nameDetcd {
			continue
		}
		var etcd outcome
		if i := slices.IndexFunc(outs, func(other outcome) bool {
			return other.contender == nameEtcd && other.work.load() == out.work.load()
		}); i >= 0 {
			etcd = outs[i]
		}
		place, rows := pageRows(out.work)
		if benchmarks[place] == "" {
			benchmarks[place] = "| | detcd | etcd | spread |\n|---|---|---|---|\n"
		}
		for _, r := range rows {
			line := fmt.Sprintf("| %s | %s | %s |", r.words, out.cell(r.figure), etcd.cell(r.figure))
			benchmarks[place] += fmt.Sprintf("%s %s / %s |\n", line, out.spreadCell(r.figure), etcd.spreadCell(r.figure))
			if r.headline {
				readme += line + "\n"
			}
		}
		if l, ok := out.work.(storeLoad); ok && out.figures != nil {
			sizing += fmt.Sprintf("| %s | %s | %s | %s | %s |\n", grouped(l.keys), out.cell("RSS"),
				size(memoryToGive(out.figures[out.index("RSS")].value)),
				out.cell("back after a kill"), out.cell("backup"))
		}
	}
	_, gray, err := readHeadlines(root)
	readme += gray
	return errors.Join(err,
		fill(filepath.Join(root, "docs", "benchmarks.md"), benchmarks),
		fill(filepath.Join(root, "README.md"), map[string]string{"headlines": readme}),
		fill(filepath.Join(root, "docs", "sizing.md"), map[string]string{"sizing": sizing}))
}

// pageRow is a row of a table in docs/benchmarks.md.
type pageRow struct {
	words    string // what it says in its first cell; no other row says the same
	figure   string // its name among the workload's figures
	headline bool   // the README has the row, too
}

// pageRows are the rows that a workload gets, and the place of their table.
func pageRows(w workload) (place string, _ []pageRow) {
	switch w := w.(type) {
	case callsLoad:
		return callsRows(w)
	case slowDiskLoad:
		at := fmt.Sprintf(" at a %s with %d ms fsyncs", w.role(), slowFsync.Milliseconds())
		return "disks", []pageRow{
			{"median put" + at, "put p50", !w.leads},
			{"p99 put" + at, "put p99", false},
			{"median get" + at, "get p50", false},
		}
	case noSyncLoad:
		return "nosync", []pageRow{{"mean write latency, `--unsafe-no-fsync`", "time/write", false}}
	case watchLoad:
		return "streams", []pageRow{
			{"events/s, " + grouped(w.watchers) + " watchers", "events/s", false},
			{"CPU per event", "server CPU/event", false},
		}
	case leaseLoad:
		return "streams", []pageRow{
			{"renewals/s, " + grouped(w.leases) + " leases", "keepalives/s", false},
			{"CPU per renewal", "server CPU/keepalive", false},
		}
	case failoverLoad:
		if w.still {
			return "failover", []pageRow{{"failover time, leader frozen", "until the next put", false}}
		}
		return "failover", []pageRow{{"failover time, leader killed", "until the next put", true}}
	case storeLoad:
		keys := grouped(w.keys) + " keys"
		return "store", []pageRow{
			{"member memory, " + keys, "RSS", w.keys == 1_000_000},
			{"restart, " + keys, "back after a kill", false},
			{"snapshot, " + keys, "backup", false},
		}
	case kubeLoad:
		return "kube", []pageRow{
			{"anonymous memory, " + grouped(w.nodes) + " nodes", "anonymous memory", false},
			{"restart time", "back after a kill", false},
			{"listing all objects", "list of all", false},
			{"p99 heartbeat latency while listing", "heartbeats beside it, p99", false},
		}
	case *beatsLoad:
		return "kube", []pageRow{
			{"heartbeat CPU, " + grouped(beatingNodes) + " nodes", "CPU", false},
			{"p99 heartbeat latency", "p99", false},
		}
	}
	panic(fmt.Sprintf("bench: the page has no rows for %s", w.kind()))
}

// callsRows is pageRows for unary calls.
func callsRows(w callsLoad) (place string, _ []pageRow) {
	call := "put"
	if w.calls.op != opPut {
		call = "linearizable read"
	}
	with := ", " + grouped(w.calls.clients) + " clients"
	if w.calls.clients == 1 {
		with = ", 1 client"
	}
	switch {
	case w.calls.rate > 0:
		at := fmt.Sprintf(" at %s %ss/s", grouped(w.calls.rate), call)
		return "memory", []pageRow{
			{"memory of three members" + at, "RSS", false},
			{"achieved " + call + "s/s", "requests/s", false},
			{"CPU per " + call + at, "server CPU/request", false},
		}
	case w.under.fsync > 0:
		place = "disks"
		with += fmt.Sprintf(", %d ms fsyncs", w.under.fsync.Milliseconds())
	case w.under.tls:
		place = "calls"
	default:
		client := map[string]string{"raw": "raw", "grpc": "grpc-go"}[w.client]
		with = fmt.Sprintf(", %s B, %s %s clients",
			grouped(w.calls.keys.valueBytes), grouped(w.calls.clients), client)
		return "plain", []pageRow{
			{call + "s/s" + with, "requests/s", false},
			{"CPU per " + call + with, "server CPU/request", false},
		}
	}
	if w.calls.clients == 1 {
		return place, []pageRow{{"median " + call + with, "p50", place == "calls"}}
	}
	return place, []pageRow{
		{call + "s/s" + with, "requests/s", place == "calls"},
		{"p99 " + call + with, "p99", false},
		{"CPU per " + call + with, "server CPU/request", false},
	}
}

// index finds a figure in an outcome that has figures.
func (out outcome) index(name string) int {
	i := slices.IndexFunc(out.figures, func(f figure) bool { return f.name == name })
	if i < 0 {
		panic(fmt.Sprintf("bench: %s has no figure %q", out.work.kind(), name))
	}
	return i
}

// cell is the median of a figure, as a page shows it.
func (out outcome) cell(name string) string {
	switch {
	case out.work == nil:
		return "not run"
	case out.figures == nil:
		return "failed"
	}
	f := out.figures[out.index(name)]
	if out.failed != "" {
		return f.text(f.value) + " (a round failed)"
	}
	return f.text(f.value)
}

// spreadCell says how far the lowest and the highest round lie apart, as a share of the median.
func (out outcome) spreadCell(name string) string {
	if out.figures == nil {
		return "-"
	}
	values := present(out.each(out.index(name)))
	if len(values) < 2 || middle(values) == 0 {
		return "-"
	}
	return fmt.Sprintf("%.0f%%", 100*(slices.Max(values)-slices.Min(values))/middle(values))
}

// memoryToGive follows the rule in docs/sizing.md, rounded up to a power of two: twice what is
// used, and 256 MiB at least.
func memoryToGive(used float64) float64 {
	give := float64(256 << 20)
	for give < 2*used {
		give *= 2
	}
	return give
}

// fill writes texts into a page, each at the place with its name. The rest is written by hand.
//
//	<!-- bench NAME -->
//	<!-- end -->
func fill(path string, texts map[string]string) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	page, missing := string(content), []error(nil)
	for name, text := range texts {
		begin, end := "<!-- bench "+name+" -->\n", "<!-- end -->"
		before, rest, found := strings.Cut(page, begin)
		_, after, ended := strings.Cut(rest, end)
		if !found || !ended {
			missing = append(missing, fmt.Errorf("%s has no place for these figures: write %q and %q there", path, begin, end))
			continue
		}
		page = before + begin + text + end + after
	}
	return errors.Join(append(missing, os.WriteFile(path, []byte(page), 0o644))...)
}
