package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// heartbeatLoad measures the cost of the heartbeats of many Kubernetes nodes, while API servers
// watch them. Each API server must receive each write.
type heartbeatLoad struct {
	measure time.Duration
	clients map[*cluster]*heartbeatClients
}

// heartbeatClients holds one contender's connections between rounds.
type heartbeatClients struct {
	client  *kubeClient
	watches []*kubeWatch
}

// heartbeatNodes is the number of nodes that send heartbeats.
const heartbeatNodes = 10_000

// kubeAPIServers is the number of watching API servers.
const kubeAPIServers = 3

func newHeartbeatLoad(measure time.Duration) *heartbeatLoad {
	return &heartbeatLoad{measure: measure, clients: map[*cluster]*heartbeatClients{}}
}

func (*heartbeatLoad) kind() string              { return "beats" }
func (l *heartbeatLoad) duration() time.Duration { return l.measure }
func (*heartbeatLoad) label() string             { return fmt.Sprintf("%d nodes", heartbeatNodes) }

// prepare creates the objects that heartbeats update, and starts the watches.
func (l *heartbeatLoad) prepare(ctx context.Context, c *cluster) (err error) {
	r := &heartbeatClients{}
	l.clients[c] = r
	r.client, err = dialKube(ctx, c, &kubeStore{})
	if err != nil {
		return err
	}
	for kind, n := range [...]int{kubeLease: heartbeatNodes, kubeNode: kubeWriters, kubePod: kubeWriters} {
		if err := r.client.create(ctx, kubeKind(kind), 0, n); err != nil {
			return err
		}
	}
	r.watches, err = watchKube(ctx, c, kubeAPIServers)
	return err
}

func (l *heartbeatLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	r := l.clients[c]
	if _, err := r.client.sendHeartbeats(ctx, heartbeatNodes, l.measure/8, true, &histogram{}); err != nil { // warm up
		return nil, err
	}
	before, _, err := c.usage()
	if err != nil {
		return nil, err
	}
	started()
	var latency histogram
	begin := time.Now()
	written, err := r.client.sendHeartbeats(ctx, heartbeatNodes, l.measure, true, &latency)
	if err != nil {
		return nil, err
	}
	elapsed := time.Since(begin)
	after, _, err := c.usage()
	if err != nil {
		return nil, err
	}
	if err := r.awaitWatches(ctx); err != nil {
		return nil, err
	}
	cores := (after - before).Seconds() / elapsed.Seconds()
	return []figure{
		{"CPU", cores, func(v float64) string { return fmt.Sprintf("%.2f cores", v) }, "CPU"},
		timeFigure("p50", latency.quantile(0.5), "p50"),
		timeFigure("p99", latency.quantile(0.99), "p99"),
	}, c.compact(ctx, int64(written))
}

// awaitWatches waits until each watch has received the latest revision of its kind.
func (c *heartbeatClients) awaitWatches(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for i, w := range c.watches {
		newest := slices.Max(append(c.client.store.revision[kubeKind(i%int(kubeKinds))], 0))
		for w.lastRevision.Load() < newest {
			select {
			case <-w.stream.done:
				return fmt.Errorf("watch stream ended: %w", w.stream.err)
			case <-ctx.Done():
				return fmt.Errorf("watch is at revision %d, want %d", w.lastRevision.Load(), newest)
			case <-time.After(5 * time.Millisecond):
			}
		}
	}
	return nil
}
