package main

import (
	"context"
	"fmt"
	"os"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// callsLoad sends unary calls of one kind, as fast as the servers respond.
type callsLoad struct {
	calls load
	// client is the value of -client.
	client string
	cond   conditions
}

// firstWarmUpFactor lengthens the first warm-up. Go's runtime takes a few seconds to size the
// stacks and the heap.
const firstWarmUpFactor = 4

func (callsLoad) kind() string              { return "calls" }
func (l callsLoad) duration() time.Duration { return l.calls.warmUp + l.calls.measure }
func (l callsLoad) label() string {
	text := fmt.Sprintf("%s, %d B, %d %s clients/%d connections%v", l.calls.op,
		l.calls.keys.values.bytes, l.calls.clients, l.client, l.calls.conns, l.cond)
	if l.calls.rate > 0 {
		text += fmt.Sprintf(", %d/s", l.calls.rate)
	}
	return text + l.calls.keys.values.suffix()
}

func (l callsLoad) conditions() conditions { return l.cond }

func (l callsLoad) dialer(c *cluster) dialer {
	if l.cond.tls {
		return dialClientV3(c.tls)
	}
	return dialers[l.client]
}

func (l callsLoad) prepare(ctx context.Context, c *cluster) error {
	if err := c.preload(ctx, l.calls.keys); err != nil {
		return err
	}
	first := l.calls
	first.warmUp = firstWarmUpFactor * first.warmUp
	first.measure = 0
	_, err := first.run(ctx, l.dialer(c), c.targets(first), c.sample)
	return err
}

func (l callsLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	started()
	r, err := l.calls.runWithoutErrors(ctx, l.dialer(c), c.targets(l.calls), c.sample)
	if err != nil {
		return nil, err
	}
	return []figure{
		countFigure("requests/s", float64(r.requests)/r.elapsed.Seconds(), "requests/s"),
		timeFigure("p50", r.p50, ""),
		timeFigure("p99", r.p99, ""),
		cpuFigure("server CPU/request", r.serverCPU, r.requests, "CPU"),
		cpuFigure("client CPU/request", r.clientCPU, r.requests, ""),
		bytesFigure("RSS", r.rss, ""),
	}, nil
}

// targets returns the addresses for l: the leader's for a single connection, and otherwise all.
func (c *cluster) targets(l load) []string {
	addrs := c.addrs
	if c.tls != nil {
		addrs = c.tlsAddrs
	}
	if l.conns == 1 {
		return addrs[c.leader : c.leader+1]
	}
	return addrs
}

func (c *cluster) preload(ctx context.Context, k keySpec) error {
	k.values.prepare()
	conn, err := connect(c.addrs[c.leader])
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return preload(ctx, pb.NewKVClient(conn), k)
}

// sample implements sampler.
func (c *cluster) sample() (server, client time.Duration, rss uint64, err error) {
	if server, rss, err = c.usage(); err != nil {
		return
	}
	client, _, err = usage(os.Getpid())
	return
}
