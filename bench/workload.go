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
	// label says what is run, in a table's cell.
	label() string
	// prepare fills a fresh cluster.
	prepare(ctx context.Context, c *cluster) error
	// run puts the load on a cluster that was prepared, once, and measures. started is called when the load begins. The figures are
	// the same ones in the same order each time; the first is the one whose lowest and highest are shown.
	run(ctx context.Context, c *cluster, started func()) ([]figure, error)
	// duration is about how long the load within run lasts.
	duration() time.Duration
}

// figure is one thing measured.
type figure struct {
	name   string
	value  float64
	format func(float64) string
	// ratioColumn names the column that compares it with etcd's; empty: it is not compared.
	ratioColumn string
}

func countFigure(name string, value float64, ratioColumn string) figure {
	return figure{name, value, formatCount, ratioColumn}
}

func timeFigure(name string, d time.Duration, ratioColumn string) figure {
	return figure{name, float64(d), func(v float64) string { return formatDuration(time.Duration(v)) }, ratioColumn}
}

// cpuFigure shows the CPU time that each of n things took.
func cpuFigure(name string, cpu time.Duration, n uint64, ratioColumn string) figure {
	return timeFigure(name, cpu/time.Duration(max(n, 1)), ratioColumn)
}

func bytesFigure(name string, n uint64, ratioColumn string) figure {
	return figure{name, float64(n), formatBytes, ratioColumn}
}

// outcome is what one contender made of a workload: medians over the rounds.
type outcome struct {
	members   int
	workload  workload
	contender string
	figures   []figure // none if no round went well
	spread    [2]float64
	rounds    [][]figure // by round; nil where that failed
	firstErr  string     // why a round failed, the first that did
}

func newOutcome(members int, w workload, contender string, rounds [][]figure, firstErr string) outcome {
	out := outcome{members: members, workload: w, contender: contender, rounds: rounds, firstErr: firstErr}
	succeeded := slices.DeleteFunc(slices.Clone(rounds), func(r []figure) bool { return r == nil })
	if len(succeeded) == 0 {
		return out
	}
	out.figures = slices.Clone(succeeded[0])
	for i := range out.figures {
		out.figures[i].value = median(nonNil(out.roundValues(i)))
	}
	out.spread = [2]float64{succeeded[0][0].value, succeeded[0][0].value}
	for _, r := range succeeded {
		out.spread = [2]float64{min(out.spread[0], r[0].value), max(out.spread[1], r[0].value)}
	}
	return out
}

// roundsOverrider is a workload that says itself how many rounds it takes.
type roundsOverrider interface{ rounds() int }

// standalone is a workload for one member that has the machine to itself: each round has a fresh server,
// and no other runs meanwhile.
type standalone interface{ standalone() }

// flagsOverrider is a workload whose servers need flags of their own.
type flagsOverrider interface{ serverFlags() []string }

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
