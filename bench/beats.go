package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// beatsLoad is what the heartbeats of many Kubernetes nodes cost, beside API servers that watch all
// of them. Each API server must be told of each write.
type beatsLoad struct {
	measure time.Duration
	runs    map[*cluster]*beatsRun
}

// beatsRun is what the client keeps of one contender between two rounds.
type beatsRun struct {
	client  *kubeClient
	watches []*kubeWatch
}

// beatingNodes are those whose heartbeats come.
const beatingNodes = 10_000

// kubeServers are the API servers that watch.
const kubeServers = 3

func newBeatsLoad(measure time.Duration) *beatsLoad {
	return &beatsLoad{measure: measure, runs: map[*cluster]*beatsRun{}}
}

func (*beatsLoad) kind() string           { return "beats" }
func (l *beatsLoad) lasts() time.Duration { return l.measure }
func (*beatsLoad) load() string           { return fmt.Sprintf("%d nodes", beatingNodes) }

// prepare stores the objects that are written again and again, and has the API servers watch.
func (l *beatsLoad) prepare(ctx context.Context, c *cluster) (err error) {
	r := &beatsRun{}
	l.runs[c] = r
	if r.client, err = dialKube(ctx, c, &kubeStore{}); err != nil {
		return err
	}
	for kind, n := range [...]int{kubeLease: beatingNodes, kubeNode: kubeWriters, kubePod: kubeWriters} {
		if err := r.client.fill(ctx, kubeKind(kind), 0, n); err != nil {
			return err
		}
	}
	r.watches, err = watchKube(ctx, c, kubeServers)
	return err
}

func (l *beatsLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	r := l.runs[c]
	if _, err := r.client.beats(ctx, beatingNodes, l.measure/8, true, &histogram{}); err != nil { // warm up
		return nil, err
	}
	before, _, err := c.usage()
	if err != nil {
		return nil, err
	}
	started()
	var took histogram
	begin := time.Now()
	written, err := r.client.beats(ctx, beatingNodes, l.measure, true, &took)
	if err != nil {
		return nil, err
	}
	elapsed := time.Since(begin)
	after, _, err := c.usage()
	if err != nil {
		return nil, err
	}
	if err := r.told(ctx); err != nil {
		return nil, err
	}
	cores := (after - before).Seconds() / elapsed.Seconds()
	return []figure{
		{"CPU", cores, func(v float64) string { return fmt.Sprintf("%.2f cores", v) }, "CPU"},
		timeFigure("p50", took.quantile(0.5), "p50"),
		timeFigure("p99", took.quantile(0.99), "p99"),
	}, c.compact(ctx, int64(written))
}

// told waits until each API server has the newest version of every kind.
func (r *beatsRun) told(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for i, w := range r.watches {
		newest := slices.Max(append(r.client.store.revision[kubeKind(i%int(kubeKinds))], 0))
		for w.last.Load() < newest {
			select {
			case <-w.stream.done:
				return fmt.Errorf("a watch has ended: %w", w.stream.err)
			case <-ctx.Done():
				return fmt.Errorf("a watch is at revision %d, and misses those to %d", w.last.Load(), newest)
			case <-time.After(5 * time.Millisecond):
			}
		}
	}
	return nil
}
