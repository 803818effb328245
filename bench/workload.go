package main

import (
	"context"
	"slices"
	"time"
)

// workload is a load with its state on the server, and its figures.
type workload interface {
	// kind says which loads share a table.
	kind() string
	// load says what is run, in a table's cell.
	load() string
	// prepare fills a fresh cluster.
	prepare(ctx context.Context, c *cluster) error
	// run puts the load on a cluster that was prepared, once, and measures. started is called when the load begins. The figures are
	// the same ones in the same order each time; the first is the one whose lowest and highest are shown.
	run(ctx context.Context, c *cluster, started func()) ([]figure, error)
	// lasts is about how long the load within run lasts.
	lasts() time.Duration
}

// figure is one thing measured.
type figure struct {
	name  string
	value float64
	text  func(float64) string
	// ratio names the column that compares it with etcd's; empty: it is not compared.
	ratio string
}

func countFigure(name string, value float64, ratio string) figure {
	return figure{name, value, count, ratio}
}

func timeFigure(name string, d time.Duration, ratio string) figure {
	return figure{name, float64(d), func(v float64) string { return short(time.Duration(v)) }, ratio}
}

// cpuFigure shows the CPU time that each of n things took.
func cpuFigure(name string, cpu time.Duration, n uint64, ratio string) figure {
	return timeFigure(name, cpu/time.Duration(max(n, 1)), ratio)
}

func bytesFigure(name string, n uint64, ratio string) figure {
	return figure{name, float64(n), size, ratio}
}

// outcome is what one contender made of a workload: medians over the rounds.
type outcome struct {
	members   int
	work      workload
	contender string
	figures   []figure // none if no round went well
	spread    [2]float64
	rounds    [][]figure // by round; nil where that failed
	failed    string     // why a round failed, the first that did
}

func newOutcome(members int, w workload, contender string, rounds [][]figure, failed string) outcome {
	out := outcome{members: members, work: w, contender: contender, rounds: rounds, failed: failed}
	good := slices.DeleteFunc(slices.Clone(rounds), func(r []figure) bool { return r == nil })
	if len(good) == 0 {
		return out
	}
	out.figures = slices.Clone(good[0])
	for i := range out.figures {
		out.figures[i].value = middle(present(out.each(i)))
	}
	out.spread = [2]float64{good[0][0].value, good[0][0].value}
	for _, r := range good {
		out.spread = [2]float64{min(out.spread[0], r[0].value), max(out.spread[1], r[0].value)}
	}
	return out
}

// counted is a workload that says itself how many rounds it takes.
type counted interface{ rounds() int }

// alone is a workload for one member that has the machine to itself: each round has a fresh server,
// and no other runs meanwhile.
type alone interface{ alone() }

// flagged is a workload whose servers need flags of their own.
type flagged interface{ serverFlags() []string }

// workloadTitles head the tables of the kinds of workload.
var workloadTitles = map[string]string{
	"calls": "Unary calls", "nosync": "One client without fsync", "watch": "Watches", "lease": "Leases",
	"failover": "A leader that is gone", "store": "Small and large stores",
	"kube": "Kubernetes' objects", "beats": "Heartbeats of Kubernetes nodes",
	"slowdisk": "Latency at a member with a slow disk",
	"gray":     "Gray failures",
	"idle":     "Idle members",
	"steady":   "A mixed load at a fixed rate",
	"backups":  "Puts with backups and without",
	"shadow":   "Puts at a source with a shadow, and with a watcher of everything",
}
