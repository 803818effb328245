package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

const (
	// opSize is the value of -ops that measures the maintenance of large stores.
	opSize = "size"
	// etcdMaxBytes is the largest store that etcd advises.
	etcdMaxBytes = 8e9
)

// sizeOptions are the flags of opSize. Sizes are logical, and decimal.
type sizeOptions struct {
	rows, detcdutl                          string
	joinGB, quotaGB, lifeGB, singleGB       float64
	loadRate, quotaRate, lifeRate           float64
	updates, keys, deletedKeys, diskPercent int
	pause, timeout                          time.Duration
}

func (s *sizeOptions) register(f *flag.FlagSet) {
	f.StringVar(&s.rows, "size-rows", "join,pause,quota,keys,delete,disk",
		"size: rows, or groups of rows; also life-pods, life-random and single (see README.md)")
	f.StringVar(&s.detcdutl, "detcdutl", "", "size: detcdutl binary for life (default: built)")
	f.Float64Var(&s.loadRate, "size-load-rate", 0, "size: MB/s of the initial load (0: no limit)")
	f.Float64Var(&s.joinGB, "size-join-gb", 1, "size: GB in join and pause; at least 0.08")
	f.IntVar(&s.updates, "size-updates", 8000, "size: updates of 100 nodes in join-history")
	f.DurationVar(&s.pause, "size-pause", 30*time.Second, "size: length of the pause")
	f.Float64Var(&s.quotaGB, "size-quota-gb", 0.4, "size: GB in quota")
	f.Float64Var(&s.quotaRate, "size-quota-rate", 10, "size: MB/s of writes in quota")
	f.IntVar(&s.keys, "size-keys", 5_000_000, "size: number of keys in keys")
	f.IntVar(&s.deletedKeys, "size-delete-keys", 1_000_000, "size: number of keys in delete")
	f.IntVar(&s.diskPercent, "size-disk-percent", 100, "size: scales the keys and puts in disk")
	f.Float64Var(&s.lifeGB, "size-life-gb", 0, "size: GB in life (default: 30 of pods, 8 random)")
	f.Float64Var(&s.lifeRate, "size-life-rate", 1, "size: MB/s of writes in life")
	f.Float64Var(&s.singleGB, "size-single-gb", 80, "size: GB in single")
	f.DurationVar(&s.timeout, "size-timeout", 3*time.Hour, "size: limit per row and server")
}

// sizeLoad is one row of opSize: it fills a new cluster, and measures one maintenance operation.
type sizeLoad struct {
	name    string
	data    dataset
	measure func(*sizeRun, context.Context) error
	opts    sizeOptions
	settle  time.Duration
}

func (sizeLoad) kind() string                            { return opSize }
func (sizeLoad) standalone()                             {}
func (sizeLoad) rounds() int                             { return 1 }
func (sizeLoad) duration() time.Duration                 { return 10 * time.Second }
func (sizeLoad) prepare(context.Context, *cluster) error { return nil }

func (l sizeLoad) label() string {
	return fmt.Sprintf("%s (%s keys, %.3g GB)", l.name, formatInt(l.data.keys), l.data.bytes()/1e9)
}

func (l sizeLoad) group() string { return strings.Split(l.name, "-")[0] }

// serverFlags enables the log lines that the rows count.
func (sizeLoad) serverFlags() []string {
	return []string{"--log-level=info", "--quota-backend-bytes=1000000000000", "--max-txn-ops=1000"}
}

// etcdLogEntries returns how many entries etcd keeps for followers. A new etcd member that is over
// 5,000 entries behind retries a proposal in a busy loop, so the CPU rows need a shorter log.
func (l sizeLoad) etcdLogEntries() uint64 {
	if l.group() == "join" {
		return 100
	}
	return 5000 // the default
}

func (l sizeLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	ctx, cancel := context.WithTimeout(ctx, l.opts.timeout)
	defer cancel()
	conn, err := connect(c.addrs[0])
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	r := &sizeRun{sizeLoad: l, c: c, conn: conn, down: -1}
	r.step("load", func() error { return l.data.fill(ctx, conn, l.opts.loadRate) })
	if r.err == nil {
		started()
		r.check(l.measure(r, ctx))
	}
	return r.figures, r.err
}

// diskBytes estimates the disk space that the row needs, including WALs and snapshots.
func (l sizeLoad) diskBytes(withEtcd bool) float64 {
	stored := l.data.bytes()
	if !withEtcd {
		stored *= cmp.Or(l.data.storedShare, 1)
	}
	switch l.group() {
	case "single":
		return 1e9 + 2.5*stored
	case "life":
		return 1e9 + 7*stored + l.data.bytes() // the bucket also gets a snapshot file for etcdutl
	}
	return 2e9 + 7*stored
}

// sizeJobs returns the jobs for -size-rows.
func (o options) sizeJobs() (jobs []job, _ error) {
	s := o.size
	if min(s.joinGB, s.quotaGB, s.singleGB, s.quotaRate, s.lifeRate) <= 0 || s.lifeGB < 0 ||
		min(s.updates, s.keys, s.deletedKeys, s.diskPercent) < 1 {
		return nil, errors.New("the sizes and rates of -ops=size must be positive")
	}
	var rows []sizeLoad
	row := func(name string, d dataset, measure func(*sizeRun, context.Context) error) {
		rows = append(rows, sizeLoad{name, d, measure, s, o.settleTime()})
	}
	disk := func(name string, d dataset, keys int, w writePlan) {
		d = d.withKeys(keys * s.diskPercent / 100)
		w.puts = w.puts * s.diskPercent / 100
		w.compactEvery = d.keys / 2
		row(name, d, func(r *sizeRun, ctx context.Context) error { return r.diskWrites(ctx, w) })
	}
	pods := kubeData(kubePod)
	random := randomData(16 << 10)
	small := hexData(256)
	row("join-pods", pods.withGB(s.joinGB), (*sizeRun).joinCost)
	row("join-random", random.withGB(s.joinGB), (*sizeRun).joinCost)
	row("join-history", kubeData(kubeNode).withKeys(100), (*sizeRun).joinHistory)
	row("pause", random.withGB(s.joinGB), (*sizeRun).pauseReceiver)
	row("quota-join", random.withGB(s.quotaGB), (*sizeRun).nearQuota)
	row("quota-save", random.withGB(s.quotaGB), (*sizeRun).nearQuota)
	row("quota-backup", pods.withGB(s.quotaGB), (*sizeRun).nearQuota)
	row("keys", small.withKeys(s.keys), (*sizeRun).manyKeys)
	row("delete", hexData(16).withKeys(s.deletedKeys), (*sizeRun).deleteAll)
	disk("disk-pods", pods, 5000, writePlan{puts: 20_000, workers: 16, batch: 1, rate: 500})
	disk("disk-random", random, 5000, writePlan{puts: 20_000, workers: 16, batch: 1, rate: 500})
	disk("disk-batched", small, 100_000, writePlan{puts: 400_000, workers: 2, batch: 50})
	disk("disk-slow", hexData(600), 500, writePlan{puts: 750, workers: 1, batch: 1, rate: 50})
	disk("disk-light", small, 1e6, writePlan{puts: 300_000, workers: 1, batch: 25, rate: 1250})
	row("life-pods", pods.withGB(cmp.Or(s.lifeGB, 30)), (*sizeRun).lifeCycle)
	row("life-random", random.withGB(cmp.Or(s.lifeGB, 8)), (*sizeRun).lifeCycle)
	row("single", pods.withGB(s.singleGB), (*sizeRun).single)

	for name := range strings.SplitSeq(s.rows, ",") {
		before := len(jobs)
		for _, l := range rows {
			j := job{workload: l, members: 1}
			j.withoutEtcd = l.data.bytes() > etcdMaxBytes || l.name == "quota-backup"
			if l.name == "delete" {
				j.members = 3
			}
			if name == l.name || name == l.group() {
				jobs = append(jobs, j)
			}
		}
		if len(jobs) == before {
			return nil, fmt.Errorf(
				"-size-rows: unknown row %q; cmd/detcd-bench/README.md lists them", name)
		}
	}
	return jobs, nil
}

// runSizes prints each row as soon as it is measured, as a run can take hours.
func (o options) runSizes(ctx context.Context, jobs []job) error {
	free, err := freeSpace(o.dir)
	if err != nil {
		return fmt.Errorf("-ops=size needs Linux and the free disk space: %w", err)
	}
	for _, j := range jobs {
		need := j.workload.(sizeLoad).diskBytes(o.etcd != noEtcd && !j.withoutEtcd)
		if need > float64(free) {
			return fmt.Errorf("%s needs about %.0f GB of disk space, but %d GB are free: "+
				"choose a smaller size, or another -dir", j.workload.label(), need/1e9, free/1e9)
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go guardDisk(ctx, o.dir, cancel)
	for _, j := range jobs {
		l := j.workload.(sizeLoad)
		l.opts = o.size // with the binaries that were built since sizeJobs
		j.workload = l
		outcomes, rowErr := o.runJobs(ctx, []job{j})
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		writeTables(os.Stdout, []table{sizeTable(outcomes)})
		fmt.Println()
		err = errors.Join(err, rowErr)
	}
	return err
}

// guardDisk cancels a run before it fills the disk, as diskBytes is only an estimate.
func guardDisk(ctx context.Context, dir string, cancel context.CancelCauseFunc) {
	for ctx.Err() == nil {
		free, err := freeSpace(dir)
		if err == nil && free < 1e9 {
			cancel(errors.New("under 1 GB of disk space is left: choose a smaller size"))
		}
		sleep(ctx, time.Second)
	}
}

// sizeTable has a column per contender, as a row has many figures, and etcd lacks some.
func sizeTable(outcomes []outcome) table {
	t := table{title: outcomes[0].workload.label(), columns: []string{""}}
	var lines [][]string
	for column, out := range outcomes {
		t.columns = append(t.columns, out.contender)
		for _, f := range out.figures {
			i := slices.IndexFunc(lines, func(line []string) bool { return line[0] == f.name })
			if i < 0 {
				i = len(lines)
				lines = append(lines, slices.Repeat([]string{"-"}, 1+len(outcomes)))
				lines[i][0] = f.name
			}
			lines[i][1+column] = f.format(f.value)
		}
	}
	t.groups = [][][]string{lines}
	return t
}
