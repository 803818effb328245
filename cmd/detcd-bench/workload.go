package main

import (
	"context"
	"slices"
	"time"
)

// workload is a benchmark: it prepares a cluster, loads it and returns figures.
type workload interface {
	// kind names the table that the workload appears in.
	kind() string
	// label describes the workload in a table cell.
	label() string
	// prepare fills a fresh cluster.
	prepare(ctx context.Context, c *cluster) error
	// run measures one round on a prepared cluster. It calls started when the load begins. It
	// always returns the same figures in the same order. The table also shows the first figure's
	// minimum and maximum.
	run(ctx context.Context, c *cluster, started func()) ([]figure, error)
	// duration estimates how long run's load lasts.
	duration() time.Duration
}

// figure is one measured value.
type figure struct {
	name   string
	value  float64
	format func(float64) string
	// ratioColumn names the column that compares it with a reference, or is empty.
	ratioColumn string
}

func countFigure(name string, value float64, ratioColumn string) figure {
	return figure{name, value, formatCount, ratioColumn}
}

func timeFigure(name string, d time.Duration, ratioColumn string) figure {
	return figure{name, float64(d), func(v float64) string { return formatDuration(time.Duration(v)) }, ratioColumn}
}

// cpuFigure returns the CPU time per operation, for n operations.
func cpuFigure(name string, cpu time.Duration, n uint64, ratioColumn string) figure {
	return timeFigure(name, cpu/time.Duration(max(n, 1)), ratioColumn)
}

func bytesFigure(name string, n uint64, ratioColumn string) figure {
	return figure{name, float64(n), formatBytes, ratioColumn}
}

// outcome is one contender's result for a workload: the medians over the rounds.
type outcome struct {
	members   int
	workload  workload
	contender string
	figures   []figure   // nil if all rounds failed
	spread    [2]float64 // minimum and maximum of the first figure
	rounds    [][]figure // nil for a failed round
	firstErr  string     // of the first failed round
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

// roundsOverrider is a workload that sets its own number of rounds.
type roundsOverrider interface{ rounds() int }

// standalone is a workload for one member that has the machine to itself: each round starts a new
// server, and no other runs meanwhile.
type standalone interface{ standalone() }

// flagsOverrider is a workload whose servers need additional flags.
type flagsOverrider interface{ serverFlags() []string }

// workloadTitles maps each kind of workload to its table's title.
var workloadTitles = map[string]string{
	"calls": "Unary calls", "nosync": "One client without fsync", "watch": "Watches", "lease": "Leases",
	"failover": "Leader failover", "store": "Small and large stores",
	"kube": "Kubernetes objects", "beats": "Heartbeats of Kubernetes nodes",
	"slowdisk": "Latency at a member with a slow disk",
	"steady":   "A mixed load at a fixed rate",
	"backups":  "Puts with and without continuous backup",
	"shadow":   "Puts on a source with a shadow, and with a watcher of all keys",
}
